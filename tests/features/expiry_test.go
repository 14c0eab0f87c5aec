package features

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAMessageThatExpiresInCenturiesKeepsItsBackoff(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		m := rig.Mail("retried")
		m.ExpiresAt = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
		rig.Enqueue(t, db, m)
		rig.Drain(t, db, rig.ByType)

		r := rig.Records(t, db)[0]
		require.Greater(t, r.DueAt.Sub(r.CreatedAt), 20*time.Second)
	})
}
