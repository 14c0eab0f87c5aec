package features

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// ratedProcessor returns a processor with one sender, so that claims wait for it.
func ratedProcessor(r *rig.Rig, rate policy.Rate) *outbox.Processor {
	send := func(context.Context, outbox.Delivery) (string, error) {
		rig.Pass(30 * time.Millisecond)
		return "", nil
	}
	return r.Processor(r.DB, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"email": {Transport: outbox.TransportFunc(send), Concurrency: 1, Rate: rate},
	}})
}

func TestProcessAllWaitsForTheNextTokenOfALargeBurst(t *testing.T) {
	for name, perTenant := range map[string]bool{"topic": false, "tenant": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 22, func(t *testing.T, r *rig.Rig) {
				rate := policy.Rate{PerSecond: 0.1, Burst: 20, PerTenant: perTenant}
				p := ratedProcessor(r, rate)
				require.Equal(t, 22, p.ProcessAll(t.Context()).Sent)
			})
		})
	}
}

func TestAShutdownWastesNoQuota(t *testing.T) {
	for name, perTenant := range map[string]bool{"topic": false, "tenant": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 25, func(t *testing.T, r *rig.Rig) {
				r.Exec("UPDATE outbox SET tenant_id = 'north'")
				quota := policy.Rate{PerSecond: 0.001, Burst: 20, PerTenant: perTenant}
				ctx, stop := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer stop()
				first := ratedProcessor(r, quota).ProcessAll(ctx)
				require.Greater(t, first.Claimed, first.Sent)
				second := ratedProcessor(r, quota).ProcessAll(t.Context())
				require.Equal(t, quota.Burst, first.Sent+second.Sent)
			})
		})
	}
}
