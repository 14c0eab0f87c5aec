package worker

import (
	"math"
	"sync/atomic"
	"time"
)

// lastStart is the time at which a group of senders last started an attempt. It reveals when all of
// them hang. The average duration of attempts does not, because it changes only when an attempt
// ends. Claims would otherwise pile up in the queue, each with a token of the rate, and later start
// all at once.
type lastStart struct{ nanos atomic.Int64 }

func (l *lastStart) set(t time.Time) { l.nanos.Store(t.UnixNano()) }

// startsWithin estimates how many attempts the senders will start within d. It assumes that they
// start one per period of the length that has passed since the last start.
func (l *lastStart) startsWithin(d time.Duration) int {
	still := max(time.Since(time.Unix(0, l.nanos.Load())), 1)
	return int(min(d/still, math.MaxInt32))
}
