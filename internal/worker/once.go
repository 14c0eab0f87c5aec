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

// claimBatch divides one batch among the pipelines, in proportion to their number of topics.
// Pipelines with more records then share the rest.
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
	first := rand.IntN(len(s.pipelines)) // a small batch has no share for the last ones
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
			if share <= 0 { // a claim can exceed its limit to complete a keyed call
				continue
			}
			claimed, more, err := claimOnce(ctx, l, share)
			limit -= claimed
			capacity[l] -= claimed
			if more && err == nil && claimed == share { // others only have records to close
				next = append(next, l)
			}
		}
		pipelines = next
	}
}

// claimOnce claims up to limit records for RunOnce, and submits them together. Otherwise the same
// round could claim a message again that was released or must be retried.
func claimOnce(ctx context.Context, l *pipeline, limit int) (claimed int, more bool, err error) {
	var claims []*claim
	c := newClaimer(l)
	c.exhaustive = true
	c.submit = func(found []*claim) { claims = append(claims, found...) }
	l.reserved.Add(int64(limit))
	claimed, more, err = c.claimReserved(ctx, limit)
	l.submit(claims)
	return claimed, more, err
}
