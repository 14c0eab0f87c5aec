package operator

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A processor without a heartbeat has counted an attempt of email. Another count was written while
// the clock of the database was a month ahead.
func TestACountInTheFutureHidesNoOther(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, outbox.Message{Topic: "email"}, outbox.Message{Topic: "sms"})
		now, err := outbox.Plugin{}.Now(db)
		require.NoError(t, err)
		due := now.Truncate(time.Second).Add(time.Millisecond - time.Hour)
		rig.Exec(t, db, "UPDATE outbox SET due_at = ?, created_at = ?", due, due)
		const count = "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, ?, 1, 0)"
		rig.Exec(t, db, count, now.Unix()/60-1, "email")
		rig.Exec(t, db, count, now.AddDate(0, 1, 0).Unix()/60, "sms")

		stats, err := outbox.Stats(db)
		require.NoError(t, err)
		unserved := map[string]bool{}
		for _, s := range stats {
			unserved[s.Topic] = s.Unserved
		}
		require.Equal(t, map[string]bool{"email": false, "sms": true}, unserved)

		minutes, err := outbox.StatsByMinute(db, time.Hour)
		require.NoError(t, err)
		require.Len(t, minutes, 1)
		require.Equal(t, "email", minutes[0].Topic)
	})
}
