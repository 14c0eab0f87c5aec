// Package sleep provides delays, most of which depend on a context.
package sleep

import (
	"context"
	"time"
)

// For waits for d, or until ctx is done.
func For(ctx context.Context, d time.Duration) {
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

// After is like time.After, but returns a closed channel if d is not positive. With the race
// detector, Go 1.26 can crash if several goroutines of a testing/synctest bubble receive from
// expired timers at the same time.
func After(d time.Duration) <-chan time.Time {
	if d <= 0 {
		return elapsed
	}
	return time.After(d)
}

var elapsed = func() <-chan time.Time {
	c := make(chan time.Time)
	close(c)
	return c
}()

// Grace returns a context that has the values of parent, and is cancelled d after parent is done.
func Grace(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		For(ctx, d)
		cancel()
	})
	return ctx, func() {
		stop()
		cancel()
	}
}
