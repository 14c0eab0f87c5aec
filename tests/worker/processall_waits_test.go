package worker

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// throttles refuses the first calls with a Retry-After of one second.
func throttles(calls int64) map[string]outbox.Transport {
	var made atomic.Int64
	return rig.Only(func(context.Context, outbox.Delivery) (string, error) {
		if made.Add(1) > calls {
			return "", nil
		}
		return "", &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Second}
	})
}

// With the default backoff, a Retry-After of 25 seconds has the same effect.
func TestProcessAllWaitsForASecondRetryAfter(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(10, outbox.Message{})
	p := r.Processor(r.DB, outbox.ProcessorConfig{
		Transports: throttles(2), BatchSize: 1, Backoff: policy.Backoff{Base: time.Second},
	})
	s := p.ProcessAll(t.Context())
	require.GreaterOrEqual(t, s.Sent, 8, "%+v", rig.Counts(s))
}

func TestProcessAllWaitsForAFastTenantBesideASlowOne(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	for tenant, rate := range map[string]float64{"fast": 2, "slow": 0.01} {
		require.NoError(t, outbox.SetRate(r.DB, outbox.TenantRate{
			Topic: rig.Orders, TenantID: tenant, PerSecond: rate,
		}))
	}
	r.Enqueue(5, outbox.Message{TenantID: "fast"})
	r.Enqueue(2, outbox.Message{TenantID: "slow"})
	s := r.Processor(r.DB, outbox.ProcessorConfig{}).ProcessAll(t.Context())
	require.Equal(t, 5, r.Count("tenant_id = 'fast' AND status = 'sent'"), "%+v", rig.Counts(s))
}

// The first call ends with its context while it walks over keys that have nothing due.
func TestProcessAllFindsKeysBeforeThoseWhereTheLastCallEnded(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	waiting := make([]outbox.Message, 50000)
	for i := range waiting {
		waiting[i] = outbox.Message{Topic: rig.Orders, OrderingKey: fmt.Sprintf("k%05d", i/2)}
		if i%2 == 0 { // the second message of each key waits for it
			waiting[i].Delay = time.Hour
		}
	}
	rig.Enqueue(t, r.DB, waiting...)
	r.Enqueue(1, outbox.Message{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p := r.Processor(r.DB, outbox.ProcessorConfig{
		Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
			cancel()
			return "", nil
		}),
	})
	require.Equal(t, outbox.StoppedByContext, p.ProcessAll(ctx).Stopped)

	r.Enqueue(1, outbox.Message{OrderingKey: "a"})
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(p.ProcessAll(t.Context())))
}
