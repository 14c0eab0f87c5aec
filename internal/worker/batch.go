package worker

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// A transport can take several messages in one call. The pool of its topic then claims only what
// its free senders can take at once, and the others wait in the table, so that the next call takes
// all that are due. Each claim is divided into batches, and a batch is one unit in the queue. Its
// messages have their own outcomes, which are written in one statement.

// bundle divides claims into batches, in their order.
func (p *pool) bundle(claims []*claim) (batches [][]*claim) {
	open := map[lot]*[]*claim{} // the batch that the next message of a lot joins
	var all []*[]*claim
	var last lot
	var batch *[]*claim
	for _, c := range claims {
		if l := lotOf(c); batch == nil || l != last {
			last = l
			batch = open[l]
		}
		if batch == nil || len(*batch) == p.calls.Size {
			batch = &[]*claim{}
			open[last] = batch
			all = append(all, batch)
		}
		*batch = append(*batch, c)
	}
	for _, batch := range all {
		batches = append(batches, *batch)
	}
	return batches
}

// submitBatches is submit for a pool with batches.
func (l *pipeline) submitBatches(claims []*claim) {
	for _, c := range claims {
		c.group = l.pool.calls.groupOf(c)
	}
	heads := slices.DeleteFunc(slices.Clone(claims), func(c *claim) bool { return c.follows })
	batches := l.pool.bundle(heads)
	following := len(claims) - len(heads)
	l.reserved.Add(-int64(len(claims)))
	free := -l.waiting()
	l.following.Add(int64(following))
	l.claims.Add(int64(len(batches) + following))
	if len(claims) > 0 {
		signal(l.submitted)
	}
	for i, batch := range batches {
		if l.pool.atMostOnce && i >= free { // if the worker died, it would count as sent
			for _, c := range batch {
				c.blocked = true
			}
		}
		l.batches <- batch
	}
}

// sendBatches is send for a pool with batches. Nothing that it calls itself can end its goroutine.
func (l *pipeline) sendBatches(ctx context.Context) {
	defer l.senders.Done()
	for batch := range l.batches {
		l.pool.slots <- struct{}{}
		for batches := [][]*claim{batch}; len(batches) > 0; {
			var next []*claim
			for _, batch := range batches {
				next = append(next, l.deliverBatch(ctx, batch)...)
			}
			batches = l.pool.bundle(next) // the messages of a run can be of different lots
		}
		l.free(nil)
	}
}

// deliverBatch makes a call for a batch, and returns the next claims of its runs. The messages are
// in the order of their ids, so that the same ones always make the same request.
func (l *pipeline) deliverBatch(ctx context.Context, batch []*claim) (next []*claim) {
	slices.SortFunc(batch, func(a, b *claim) int { return cmp.Compare(a.ID, b.ID) })
	var starts []*claim
	for _, c := range batch {
		if !l.withhold(c) {
			starts = append(starts, c)
		}
	}
	if len(starts) > 0 {
		l.attemptBatch(ctx, starts)
	}
	for _, c := range batch {
		if following := l.follow(c); following != nil {
			next = append(next, following)
		}
	}
	return next
}

// retryTogether makes messages that failed in one call due at the same time, so that they come
// together again, and counts the failure of the provider once. The random time tells them from the
// messages of other calls.
func retryTogether(results []Result, verdicts []Verdict) {
	for begin := 0; begin < len(results); {
		end := begin + 1
		shared := results[begin].Shared
		for shared != 0 && end < len(results) && results[end].Shared == shared {
			end++
		}
		if shared != 0 {
			alignDelays(verdicts[begin:end])
		}
		begin = end
	}
}

// apart is the range of the random times that distinguish calls.
const apart = 100 * time.Millisecond

func alignDelays(verdicts []Verdict) {
	longest := time.Duration(0)
	for _, v := range verdicts {
		longest = max(longest, v.Delay)
	}
	longest += rand.N(apart)
	for i := range verdicts {
		v := &verdicts[i]
		if v.Status == policy.StatusPending {
			v.Delay = longest
		}
		if i > 0 && v.answer.Scope != policy.ScopeTenant {
			v.answer = policy.Answer{Provider: policy.ProviderNotAsked}
		}
	}
}
