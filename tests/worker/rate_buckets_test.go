package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// Each run of a cron job is a new process, which takes tokens only a few times.
func TestAJobForgetsTheRatesOfIdleTenantsInEveryTopic(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	limited := outbox.TopicConfig{
		Transport: outboxtest.NewRecorder(), Rate: policy.Rate{PerSecond: 1, PerTenant: true},
	}
	for run := range 3 {
		db := r.Open()
		outboxtest.Elapse(t, db, time.Hour)
		tenant := fmt.Sprint("tenant-", run)
		rig.Enqueue(t, db,
			outbox.Message{Topic: "email", TenantID: tenant}, outbox.Message{Topic: "sms", TenantID: tenant})
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{"email": limited, "sms": limited},
		})
		require.NoError(t, err)

		require.Equal(t, 2, p.ProcessAll(t.Context()).Sent)

		var kept []string
		require.NoError(t, db.Table("outbox_lanes").Where("tenant_id <> ''").Pluck("tenant_id", &kept).Error)
		require.Equal(t, []string{tenant, tenant}, kept)
	}
}
