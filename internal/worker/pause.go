package worker

import (
	"context"
	"sync/atomic"
	"time"
)

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// interval limits how often something is done. It is safe for concurrent use.
type interval struct{ last atomic.Pointer[time.Time] }

// due reports whether it has not returned true within d.
func (i *interval) due(d time.Duration) bool {
	last, now := i.last.Load(), time.Now()
	return (last == nil || now.Sub(*last) >= d) && i.last.CompareAndSwap(last, &now)
}
