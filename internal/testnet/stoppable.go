package testnet

import (
	"context"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/internal/handback"
)

// Stoppable returns a function that makes the context of an attempt by a processor with a
// StopTimeout, and one that begins to stop that processor. No context ends before the test does.
func Stoppable(t testing.TB) (attempt func() context.Context, stop func()) {
	stopping := make(chan struct{})
	return func() context.Context {
		return context.WithValue(t.Context(), handback.Key{}, &handback.Attempt{Stop: stopping})
	}, sync.OnceFunc(func() { close(stopping) })
}
