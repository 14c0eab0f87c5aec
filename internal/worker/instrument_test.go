package worker

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// An instrument ends its goroutine, as a failed assertion of a test does. Each message is sent once
// all the same, and no sender is missing afterwards.
func TestAnInstrumentMayEndItsGoroutine(t *testing.T) {
	for name, leaves := range map[string]struct{ begin, end bool }{
		"before": {begin: true}, "after": {end: true}, "both": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				f.add("orders", 50)
				f.addOrdered("a", 50)
				cfg := testConfig()
				cfg.Concurrency = 2
				cfg.Topics["orders"] = Topic{PerTenant: 2}
				var calls atomic.Int64
				cfg.Send = func(context.Context, *store.Claim) (string, error) { calls.Add(1); return "", nil }
				cfg.Begin = func(ctx context.Context, _ *store.Claim) (context.Context, func(Attempt)) {
					if leaves.begin {
						runtime.Goexit()
					}
					return ctx, func(Attempt) {
						if leaves.end {
							runtime.Goexit()
						}
					}
				}
				w := runWorker(t, cfg, f)
				elapse(5 * time.Second)
				require.Equal(t, 100, f.count(policy.StatusSent))
				require.EqualValues(t, 100, calls.Load())
				w.stop() // ends although goroutines were lost
			})
		})
	}
}
