package worker

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
)

func TestAProcessorWhoseProbeFailedLetsAnotherTakeTheNext(t *testing.T) {
	const cooldown = 5 * time.Second // up to a tenth longer
	breaker := policy.Breaker{Failures: 1, Cooldown: cooldown, MaxCooldown: cooldown}
	dsn := virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := virtual.Open(t, "sqlite", dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
		r := &rig.Rig{TB: t, DB: db}
		replica := func(err error) *outbox.Processor {
			send := func(context.Context, outbox.Delivery) (string, error) { return "", err }
			return r.Processor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
				"email": {Transport: outbox.TransportFunc(send), Breaker: breaker},
			}})
		}
		broken := replica(&policy.Failure{Category: policy.CategoryCredentials})
		healthy := replica(nil)
		rig.Enqueue(t, db, rig.Mail("a"))
		require.Equal(t, outbox.StoppedByHold, broken.ProcessAll(t.Context()).Stopped, "it opens the breaker")
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("a")}, 10)...)
		for range 2 {
			rig.Pass(cooldown + time.Second)
			require.Equal(t, 1, broken.ProcessAll(t.Context()).Claimed, "alone, it misses no probe")
		}
		rig.Pass(cooldown + time.Second)
		require.Zero(t, broken.ProcessOnce(t.Context()).Claimed)
		require.Positive(t, healthy.ProcessAll(t.Context()).Sent)
	})
}
