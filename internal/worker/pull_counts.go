package worker

import (
	"context"
	"sync/atomic"
	"time"
)

// pullCounts writes the counts per minute during the calls of a Puller. Without them, one bad
// message would make the alerts take its topic for failing.
type pullCounts struct {
	minutes minutes
	writing interval                  // limits how often a busy puller writes
	refused atomic.Pointer[time.Time] // when the database last refused a write
}

// countedTopics is how many topics may have unwritten counts. Each adds statements to the call that
// writes them.
const countedTopics = 20

// write writes the counts from time to time, and at once if the caller is idle, because it may be a
// job that exits next. s must not be in a transaction, which would keep the shared rows locked.
func (c *pullCounts) write(ctx context.Context, s Store, idle bool) {
	topics, refused := c.minutes.unwritten(), c.refused.Load()
	if topics == 0 || refused != nil && time.Since(*refused) < minutesRest {
		return
	}
	if idle || topics >= countedTopics || c.writing.due(minutesInterval) {
		// The counts are those of other callers too, so they must outlast this one.
		if c.minutes.write(context.WithoutCancel(ctx), s) == minutesRest {
			now := time.Now()
			c.refused.Store(&now)
		}
	}
}
