package testnet

import (
	"context"
	"testing"
)

// Expiring returns a context whose deadline passes when expire is called. A test calls that once
// its mock has been reached, because a short real deadline can pass earlier on a busy machine.
func Expiring(t testing.TB) (ctx context.Context, expire func()) {
	ctx, expire = context.WithCancel(context.Background())
	t.Cleanup(expire)
	return expiring{ctx}, expire
}

type expiring struct{ context.Context }

// Err reports the cancellation as a deadline.
func (e expiring) Err() error {
	if e.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// Value hides the cancelled context, from which derived contexts would take their error.
func (expiring) Value(any) any { return nil }
