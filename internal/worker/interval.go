package worker

import (
	"sync/atomic"
	"time"
)

// interval limits how often something is done. It is safe for concurrent use.
type interval struct{ last atomic.Pointer[time.Time] }

// due reports whether the action may be done now, which it may at most once in every d.
func (i *interval) due(d time.Duration) bool {
	last := i.last.Load()
	now := time.Now()
	return (last == nil || now.Sub(*last) >= d) && i.last.CompareAndSwap(last, &now)
}
