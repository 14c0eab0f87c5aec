package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestAStopReleasesTheQueueWhileAllSendersHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 10)
		cfg.Send = sendFor(9 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		done := make(chan Summary, 1)
		go func() { done <- New(cfg.complete(), f).RunOnce(ctx) }()
		elapse(time.Second)
		released := f.count(policy.StatusPending)
		require.Equal(t, Summary{Claimed: 10, Sent: 4, Released: 6}, <-done)
		require.Equal(t, 6, released)
	})
}

func TestAStopDoesNotWaitForTheSlotsOfAnotherSession(t *testing.T) {
	for _, perTenant := range []int{0, 5} {
		synctest.Test(t, func(t *testing.T) {
			f, cfg := newFakeStore(), testConfig()
			f.add("orders", 4)
			cfg.Topics["orders"] = Topic{PerTenant: perTenant}
			cfg.Send = sendFor(9 * time.Second)
			w := New(cfg.complete(), f)
			other := make(chan Summary, 1)
			go func() { other <- w.RunOnce(t.Context()) }()
			synctest.Wait()
			f.add("orders", 5)
			for id := int64(5); id <= 9; id++ {
				f.records[id].TenantID = "acme"
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			stopped := w.RunOnce(ctx)
			took := time.Since(began)

			require.Equal(t, Summary{Claimed: 4, Sent: 4}, <-other)
			require.Equal(t, Summary{Claimed: 5, Released: 5}, stopped)
			require.Equal(t, time.Second, took)
			require.Equal(t, Summary{Claimed: 5, Sent: 5}, w.RunOnce(t.Context()), "no slot has leaked")
		})
	}
}
