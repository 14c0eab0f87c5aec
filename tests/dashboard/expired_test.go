package dashboard

import (
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestTheMessagesThatAProcessorHasLetExpireAreCounted(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		code := outbox.Message{Topic: "sms", ExpiresAt: time.Now().Add(time.Hour)}
		ordered := code
		ordered.OrderingKey = "user:7"
		rig.Enqueue(t, db, code, ordered)
		rig.Exec(t, db, "UPDATE outbox SET expires_at = created_at")
		process(t, db, "sms", accept)
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{price("")}, 3)...)
		endAs(t, db, 1, code, "failed", "network", "503")

		for topic, want := range map[string]int64{"": 2, "sms": 2, "prices": 0} {
			n, _, err := health.CountExpired(db, outbox.Plugin{}, outbox.Filter{Topic: topic})
			require.NoError(t, err)
			require.Equal(t, want, n, topic)
		}
	})
}
