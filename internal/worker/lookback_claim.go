package worker

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox/internal/sleep"
)

// claimPast claims all records in a range of due times that ordinary claims skip, and returns how
// long the last claim took. If the topic's rate runs out of tokens, these older records get the
// next tokens before newer records do.
func (c *claimer) claimPast(ctx context.Context, part source) (time.Duration, error) {
	defer c.putPastFirst(part.topic, false)
	for c.continueLookBack(ctx, part.topic) {
		n := c.awaitShare(ctx)
		if n == 0 {
			continue
		}
		var refill time.Duration
		part.refill = &refill
		began := time.Now()
		found, more, err := c.claimAlternating(ctx, part, n)
		took := max(time.Since(began)-c.roundTrips(), 0)
		c.submit(found)
		c.pipeline.unreserve(n - len(found))
		switch {
		case err != nil || refill == 0 && !more:
			return took, err
		case refill > 0:
			c.putPastFirst(part.topic, true)
			sleep.For(ctx, min(refill, fullScan))
		}
	}
	return 0, errNotClaimable
}

// orderedWaitFactor limits the time that lookBack spends on ordering keys with nothing due. After
// an empty ordered claim, it waits 20 times that claim's duration before it tries another.
const orderedWaitFactor = 20

// claimAlternating claims older records from part, or records with ordering keys if they are next
// in line for the tokens of the topic's rate. Otherwise those records would starve: claimPast takes
// each token as soon as it is available, so the claim loop gets none.
func (c *claimer) claimAlternating(
	ctx context.Context, part source, limit int,
) (found []*claim, more bool, err error) {
	began := time.Now()
	known := c.cursors.get(part.topic)
	if known.ordered && known.orderedFirst && !began.Before(known.orderedAfter) {
		ordered := source{topic: part.topic, ordered: true, refill: part.refill}
		found, _, err = c.claimWithinLimits(ctx, ordered, limit)
		if len(found) > 0 || *part.refill > 0 || err != nil {
			return found, true, err
		}
		rested := time.Now().Add(min(orderedWaitFactor*time.Since(began), fullScan))
		c.cursors.update(part.topic, func(known *cursor) { known.orderedAfter = rested })
	}
	return c.claimWithinLimits(ctx, part, limit)
}

// putPastFirst sets whether the claim loop stops claiming a topic's records without ordering keys,
// so that the older records that lookBack has found get the tokens of the rate.
func (c *claimer) putPastFirst(topic string, first bool) {
	if c.cursors.get(topic).pastFirst == first {
		return
	}
	c.cursors.update(topic, func(known *cursor) { known.pastFirst = first })
	if !first {
		signal(c.pipeline.claimable)
	}
}

// pastShare returns how much of the pipeline's free capacity a claim of older records may reserve.
// It is a quarter, rounded up to whole transport calls, so that ordinary claims can continue while
// that slow claim runs.
func (c *claimer) pastShare(capacity int) int {
	call := c.pool.perCall
	return min((capacity+4*call-1)/(4*call)*call, capacity)
}

// awaitShare reserves capacity in the pipeline for claimPast, and returns the number of records
// that it may claim. If no capacity is free, it waits for the claim loop to hand some over, and
// returns zero if that takes longer than lookBackStep.
func (c *claimer) awaitShare(ctx context.Context) int {
	if n := c.pipeline.reserve(1); n > 0 {
		share := c.pastShare(n)
		if share < n {
			c.pipeline.unreserve(n - share)
		}
		return share
	}
	ctx, cancel := context.WithTimeout(ctx, lookBackStep)
	defer cancel()
	select {
	case n := <-c.offers:
		return n
	case <-ctx.Done():
		return 0
	}
}

// offerShare hands part of the claim loop's reserved capacity to claimPast if that is waiting for
// some, and returns the rest. During a backlog, the claim loop would otherwise take every free
// sender first.
func (c *claimer) offerShare(reserved int) (rest int) {
	share := c.pastShare(reserved)
	select {
	case c.offers <- share:
		return reserved - share
	default:
		return reserved
	}
}
