package schema

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestOnlyDeadLetterNeedsItsSchema(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		cfg := outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{"email": {
			Transport:  outboxtest.NewRecorder(),
			DeadLetter: func(*gorm.DB, outbox.Record) error { return nil },
		}}}
		for _, drop := range []string{"ALTER TABLE outbox DROP COLUMN dead_retry_at", "DROP TABLE outbox_handlers"} {
			require.NoError(t, outbox.Migrate(db))
			rig.Exec(t, db, drop)
			_, err := outbox.NewProcessor(db, cfg)
			require.ErrorIs(t, err, outbox.ErrNotInstalled, drop)

			rig.Enqueue(t, db, rig.Mail("old"))
			rig.Exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = '2020-01-01', created_at = '2020-01-01'")
			_, err = outbox.ApplyRetention(t.Context(), db, outbox.Retention{Dead: time.Hour})
			require.NoError(t, err, drop)
			require.Zero(t, rig.Count(t, db, "outbox"), drop)
		}
		require.NoError(t, outbox.Migrate(db))
		_, err := outbox.NewProcessor(db, cfg)
		require.NoError(t, err)
	})
}
