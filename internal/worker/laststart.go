package worker

import (
	"math"
	"sync/atomic"
	"time"
)

// lastStart is when a group of senders last started an attempt. While all of them hang, no attempt
// ends, so the average duration still says that they are fast. Claims would pile up in front of
// them, each with a token of its rate, and then start all at once.
type lastStart struct{ nanos atomic.Int64 }

func (l *lastStart) set(t time.Time) { l.nanos.Store(t.UnixNano()) }

// startsWithin returns how many attempts busy senders can be expected to start within a time, given
// how long they have not started any.
func (l *lastStart) startsWithin(d time.Duration) int {
	still := max(time.Since(time.Unix(0, l.nanos.Load())), 1)
	return int(min(d/still, math.MaxInt32))
}
