package outbox

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
)

// longestJobCleaning limits how long one call of ProcessAll goes on deleting.
const longestJobCleaning = 30 * time.Second

// jobCleaner deletes old records for the calls of ProcessAll, which may overlap.
type jobCleaner struct {
	mu sync.Mutex
	cleaner
	sent time.Duration // Retention.Sent at the last turn; a change starts another sweep at once
	next time.Time     // when to look for old records again
}

// jobCleaning is the share of the deletion that falls to one call of ProcessAll.
//
// A call gets one turn, and more only until it has deleted twice as many records as it has claimed.
// Jobs therefore keep up with their own load and gain on a backlog, but the size of that backlog
// does not make them longer.
type jobCleaning struct {
	*jobCleaner
	owed int64     // the number of records still to delete
	end  time.Time // zero before the first turn
}

// proceed deletes old records for one turn, and reports whether the call should take another.
// claimed is the number of messages that the call has claimed.
func (j *jobCleaning) proceed(ctx context.Context, claimed int) (again bool) {
	if j.end.IsZero() {
		j.owed, j.end = 2*int64(claimed), time.Now().Add(longestJobCleaning)
	}
	deleted, more := j.tryTurn(ctx)
	j.owed -= deleted
	return more && j.owed > 0 && time.Now().Before(j.end) && ctx.Err() == nil
}

// tryTurn deletes old records for a moment, unless another call or process is doing so.
func (c *jobCleaner) tryTurn(ctx context.Context) (deleted int64, more bool) {
	r, known := c.retention()
	if !known || len(r.ages()) == 0 || !c.mu.TryLock() {
		return 0, false
	}
	defer c.mu.Unlock()
	if !c.sweep.Job || r.Sent != c.sent {
		within, cancel := context.WithTimeout(ctx, longestJobCleaning) // a connection can be dead
		defer cancel()
		if err := c.startAtOldest(within, r); err != nil {
			c.sweep.Job = false
			c.warn(ctx, err)
			return 0, false
		}
		c.sweep.Job, c.sent, c.next = true, r.Sent, time.Time{}
	}
	if time.Now().Before(c.next) {
		return 0, false
	}
	before := c.sweep.Deleted
	more, err := c.turn(ctx, r)
	switch {
	case errors.Is(err, store.ErrOtherProcess):
	case err != nil:
		c.warn(ctx, err)
	case !more:
		c.next = time.Now().Add(r.interval())
	}
	return c.sweep.Deleted - before, more && err == nil
}
