package worker

import (
	"context"
	"math/rand/v2"
	"slices"
)

// RunOnce claims one batch of due records, delivers them, and records the outcomes. When ctx ends,
// it starts no more attempts, lets those in progress finish within their timeout, and releases the
// rest.
func (w *Worker) RunOnce(ctx context.Context) Summary {
	defer w.shared.minutes.begin(ctx, w.shared.store)()
	s := w.begin(ctx, MaxBatchSize, nil)
	s.search(func() { s.claimBatch(ctx) })
	s.finish()
	return s.tally.summary()
}

// claimBatch makes the claims of RunOnce. It divides the limit among the pipelines in proportion to
// their number of topics. Pipelines that have more records then share what is left.
func (s *session) claimBatch(ctx context.Context) {
	settings := s.shared.settings.Load()
	limit := 0
	capacity := map[*pipeline]int{}
	for _, l := range s.pipelines {
		l.cursors = newCursors()
		l.once = true
		capacity[l] = min(l.pool.round(settings), max(l.room(), 1))
		limit = max(limit, capacity[l])
	}
	// Start at a random pipeline, because a small limit leaves nothing for the last ones.
	first := rand.IntN(len(s.pipelines))
	pipelines := slices.Concat(s.pipelines[first:], s.pipelines[:first])
	for len(pipelines) > 0 && limit > 0 && ctx.Err() == nil {
		topics := 0
		for _, l := range pipelines {
			topics += len(l.pool.topics)
		}
		var next []*pipeline
		for _, l := range pipelines {
			n := len(l.pool.topics)
			share := min((limit*n+topics-1)/topics, capacity[l])
			topics -= n
			if share <= 0 { // the limit is used up, or was exceeded to complete a keyed call
				continue
			}
			claimed, more, err := claimOnce(ctx, l, share)
			limit -= claimed
			capacity[l] -= claimed
			// A pipeline that did not fill its share has nothing more to deliver.
			if more && err == nil && claimed == share {
				next = append(next, l)
			}
		}
		pipelines = next
	}
}

// claimOnce claims up to limit records for RunOnce, and passes them to the senders only after the
// last statement. Otherwise a message that was released or failed quickly could be claimed twice in
// one round.
func claimOnce(ctx context.Context, l *pipeline, limit int) (claimed int, more bool, err error) {
	var claims []*claim
	c := newClaimer(l)
	c.exhaustive = true
	c.submit = func(found []*claim) { claims = append(claims, found...) }
	l.reserved.Add(int64(limit))
	claimed, more, err = c.fillReservation(ctx, limit, nil)
	l.submit(claims)
	return claimed, more, err
}
