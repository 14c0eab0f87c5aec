// Package sleep provides delays that depend on a context.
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
