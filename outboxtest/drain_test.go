package outboxtest_test

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestElapseKeepsTheFormatOfTimesOnSQLite(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		due := time.Date(2100, 1, 1, 1, 0, 0, 640e6, time.UTC)
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Type: "welcome", ScheduledFor: due})
		return err
	}))
	outboxtest.Elapse(t, db, time.Hour)
	var due string
	require.NoError(t, db.Raw("SELECT CAST(due_at AS text) FROM outbox").Scan(&due).Error)
	require.Equal(t, "2100-01-01 00:00:00.640+00:00", due)
}
