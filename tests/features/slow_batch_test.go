package features

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestABadMessageIsIsolatedIfEachAttemptHasTimeForOneCall(t *testing.T) {
	inVirtualTime(t, 50, func(t *testing.T, r *rig.Rig) {
		send := func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			rig.Pass(4 * time.Second)
			if slices.ContainsFunc(ds, func(d outbox.Delivery) bool { return d.ID == 17 }) {
				return nil, &policy.Failure{Code: "500"}
			}
			return make([]outbox.BatchResult, len(ds)), nil
		}
		transport, err := outbox.Batch(outbox.BatchConfig{Size: 50}, send)
		require.NoError(t, err)
		p := r.Processor(r.DB, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": transport}, Timeout: 10 * time.Second,
		})
		for range 40 {
			p.ProcessAll(t.Context())
			rig.Pass(8 * time.Hour)
		}
		require.Equal(t, 49, r.Count("status = 'sent'"))
		require.Equal(t, 1, r.Count("status = 'failed' AND last_error_code = '500'"))
	})
}
