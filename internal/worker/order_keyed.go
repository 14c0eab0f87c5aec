package worker

import (
	"context"
	"time"
)

// On a topic with keyed calls, each message with an ordering key needs a call of its own. The limit
// of a round assumes shared calls, so it would let these messages occupy the senders for too long.

// claimOrderedShare is claimOrdered for such a topic.
func (c *claimer) claimOrderedShare(
	ctx context.Context, from source, limit int,
) (found []*claim, more bool, err error) {
	share := min(limit, c.pipeline.orderedShare())
	read := share
	if !c.pool.atMostOnce { // after a crash, the surplus would have an unknown outcome
		read = c.readLimit(from, share, limit)
	}
	if read == 0 {
		c.pool.rotation.continueWith(from) // or other messages would take every free sender
		return nil, false, nil
	}
	found, more, err = c.claimOrdered(ctx, from, read)
	blockSurplus(found, max(share, 1))
	return found, more && countRuns(found) < read, err
}

// orderedShare returns how many more messages with ordering keys the pipeline may claim: enough for
// its idle senders. If it claims ahead, they may have as many calls as the other messages, and at
// least those that the senders will start within a second.
func (l *pipeline) orderedShare() int {
	if !l.pool.claimsAhead() {
		return l.idle()
	}
	ordered := int(l.ordered.Load())
	others := int(l.claims.Load()) - ordered
	soon := l.size + l.pool.startsWithin(time.Second, l.pool.size, MaxBatchSize)
	return max(l.idle(), max(others, soon)-ordered)
}

// blockSurplus marks the open claims after the first n, so that the senders release them.
func blockSurplus(found []*claim, n int) {
	for _, c := range found {
		if c.Closed == "" {
			c.blocked = c.blocked || n <= 0
			n--
		}
	}
}

// countRuns returns how many senders the claims need: one for each run, and none for a record that
// the claim has closed.
func countRuns(found []*claim) (runs int) {
	for _, c := range found {
		if c.Closed == "" && !c.follows {
			runs++
		}
	}
	return runs
}
