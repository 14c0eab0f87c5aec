package worker

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox/internal/sleep"
)

// claimPast claims all records of a part of the past, and returns how long the last claim took. If
// the rate of the topic holds them back, they get its tokens before newer records.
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
		found, more, err := c.claimInTurn(ctx, part, n)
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

// keysRest is how many times as long as an empty claim of ordering keys their next turn waits, so
// that idle keys cost the past little of its rate.
const keysRest = 20

// claimInTurn claims from a part of the past, unless records with ordering keys are next in line
// for the tokens of the topic's rate. The claim loop cannot take those tokens, because claimPast
// asks for each as soon as it is due.
func (c *claimer) claimInTurn(
	ctx context.Context, part source, limit int,
) (found []*claim, more bool, err error) {
	began := time.Now()
	known := c.cursors.get(part.topic)
	if known.ordered && known.orderedFirst && !began.Before(known.keysRested) {
		ordered := source{topic: part.topic, ordered: true, refill: part.refill}
		found, _, err = c.claimFrom(ctx, ordered, limit)
		if len(found) > 0 || *part.refill > 0 || err != nil {
			return found, true, err
		}
		rested := time.Now().Add(min(keysRest*time.Since(began), fullScan))
		c.cursors.update(part.topic, func(known *cursor) { known.keysRested = rested })
	}
	return c.claimFrom(ctx, part, limit)
}

// putPastFirst sets whether the claim loop leaves the records without ordering keys to lookBack.
func (c *claimer) putPastFirst(topic string, first bool) {
	if c.cursors.get(topic).pastFirst == first {
		return
	}
	c.cursors.update(topic, func(known *cursor) { known.pastFirst = first })
	if !first {
		signal(c.pipeline.claimable)
	}
}

// pastShare returns the part of the capacity that claimPast gets. It is a quarter, so that other
// claims do not wait for a slow one, rounded up to whole calls of the transport.
func (c *claimer) pastShare(capacity int) int {
	call := c.pool.perCall
	return min((capacity+4*call-1)/(4*call)*call, capacity)
}

// awaitShare reserves claimPast's share of the capacity, and returns it. If none is free, it waits
// for an offer from the claim loop, and returns zero after lookBackStep.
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

// offerShare gives claimPast its share of reserved capacity if it is waiting, and returns the rest.
// During a backlog, the claim loop would otherwise take every free sender first.
func (c *claimer) offerShare(reserved int) (rest int) {
	share := c.pastShare(reserved)
	select {
	case c.offers <- share:
		return reserved - share
	default:
		return reserved
	}
}
