package features

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
)

// inVirtualTime runs a test on each server, with a backlog of n messages.
func inVirtualTime(t *testing.T, n int, test func(t *testing.T, r *rig.Rig)) {
	t.Helper()
	for _, engine := range []string{"postgres", "mariadb", "mysql"} {
		t.Run(engine, func(t *testing.T) {
			dsn := virtual.Create(t, engine)
			synctest.Test(t, func(t *testing.T) {
				db, _ := virtual.Open(t, engine, dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
				rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("news")}, n)...)
				test(t, &rig.Rig{TB: t, DB: db})
			})
		})
	}
}

func TestASlowSpellOfTheProviderWastesNoQuota(t *testing.T) {
	inVirtualTime(t, 100, func(t *testing.T, r *rig.Rig) {
		var calls atomic.Int64
		send := func(context.Context, outbox.Delivery) (string, error) {
			if n := calls.Add(1); n > 50 && n <= 56 {
				rig.Pass(2 * time.Second)
			}
			rig.Pass(30 * time.Millisecond)
			return "", nil
		}
		p := r.Processor(r.DB, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
			"email": {
				Transport: outbox.TransportFunc(send), Concurrency: 2,
				Rate: policy.Rate{PerSecond: 0.001, Burst: 100},
			},
		}})
		require.Equal(t, 100, p.ProcessAll(t.Context()).Sent)
	})
}
