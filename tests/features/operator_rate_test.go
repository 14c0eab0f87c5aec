package features

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// ratedSender gives the topic a rate, and the tenant "limited" an operator's rate. The function
// that it returns enqueues a message and counts what one pass then sends.
func ratedSender(t *testing.T, db *gorm.DB, topic policy.Rate, operator float64) func(string) int {
	t.Helper()
	require.NoError(t, outbox.SetRate(db, outbox.TenantRate{
		Topic: "email", TenantID: "limited", PerSecond: operator,
	}))
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{"email": {Transport: rig.ByType, Rate: topic}},
	})
	require.NoError(t, err)
	return func(tenant string) int {
		m := rig.Mail("a")
		m.TenantID = tenant
		rig.Enqueue(t, db, m)
		return p.ProcessOnce(t.Context()).Sent
	}
}

func TestAnOperatorsRateIsNotReportedAsThatOfTheTopic(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, rate := range []policy.Rate{{}, {PerSecond: 2, PerTenant: true}} {
			send := ratedSender(t, db, rate, 1000)
			require.Equal(t, 2, send("limited")+send("other"))
			stats, err := outbox.Stats(db)
			require.NoError(t, err)
			require.InDelta(t, rate.PerSecond, stats[0].RatePerSecond, 0)
		}
	})
}

func TestAFastTenantDoesNotRefillTheBucketOfASlowOne(t *testing.T) {
	for _, c := range []struct {
		slow, fast      string
		topic, operator float64
	}{{"other", "limited", 0.001, 1000}, {"limited", "other", 1000, 0.001}} {
		t.Run(c.slow, func(t *testing.T) {
			rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
				send := ratedSender(t, db, policy.Rate{PerSecond: c.topic, PerTenant: true}, c.operator)
				require.Equal(t, 1, send(c.slow))
				rig.Exec(t, db, "UPDATE outbox_lanes SET refilled_at = ? WHERE topic = 'email'",
					rig.Records(t, db)[0].CreatedAt.Add(-2*time.Minute).UTC())
				for range 20 { // enough for the processor to delete full buckets
					require.Equal(t, 1, send(c.fast))
				}
				require.Zero(t, send(c.slow))
			})
		})
	}
}
