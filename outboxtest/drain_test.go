package outboxtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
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

func TestElapseUsesOneTransaction(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{{Topic: "email"}, {Topic: "sms"}, {Topic: "sms"}})
		return err
	}))
	updates := map[gorm.ConnPool]int{} // by transaction
	count := func(tx *gorm.DB) { updates[tx.Statement.ConnPool]++ }
	require.NoError(t, db.Callback().Update().Before("gorm:update").After("gorm:begin_transaction").Register("count", count))

	outboxtest.Elapse(t, db, time.Hour)

	require.Len(t, updates, 1)
	for pool, n := range updates {
		require.Implements(t, (*gorm.TxCommitter)(nil), pool)
		require.Equal(t, 3, n)
	}
}

func TestElapseJoinsTheTransactionOfATest(t *testing.T) {
	tx := sqlitetest.Open(t).Begin()
	defer tx.Rollback()
	receipt, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Delay: time.Hour})
	require.NoError(t, err)
	before, err := outbox.Get(tx, receipt.ID, outbox.GetOptions{})
	require.NoError(t, err)

	outboxtest.Elapse(t, tx, time.Hour)

	after, err := outbox.Get(tx, receipt.ID, outbox.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, time.Hour, before.DueAt.Sub(after.DueAt))
}

// processorConfig is an application's. It skips offers, and falls back to SMS at its second call.
func processorConfig(mailer, sms outbox.Transport) outbox.ProcessorConfig {
	calls := 0
	return outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"sms": {Transport: sms},
		"email": {
			Transport: mailer,
			Before: func(_ context.Context, d outbox.Delivery) outbox.Decision {
				if d.Type == "offer" {
					return outbox.Decision{Drop: true}
				}
				return outbox.Decision{}
			},
			DeadLetter: func(tx *gorm.DB, r outbox.Record) error {
				if calls++; calls == 1 {
					return errors.New("not yet")
				}
				_, err := outbox.Enqueue(tx, outbox.Message{Topic: "sms", Type: r.Type})
				return err
			},
		},
	}}
}

func TestDrainWithRunsTheFunctionsOfTheConfiguration(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{
			{Topic: "email", Type: "offer"}, {Topic: "email", Type: "code"},
		})
		return err
	}))
	mailer, sms := outboxtest.NewRecorder(), outboxtest.NewRecorder()
	mailer.For(outboxtest.OfType("code"), outboxtest.Refuse(policy.CategoryRejected, "no"))
	cfg := processorConfig(mailer, sms)

	summary := outboxtest.DrainWith(t, db, cfg)
	require.Equal(t, 1, summary.Suppressed)
	require.Equal(t, 1, summary.DeadLetterErrors)

	outboxtest.Elapse(t, db, time.Hour)
	require.Equal(t, 1, outboxtest.DrainWith(t, db, cfg).Sent)
	require.Equal(t, "code", sms.Deliveries()[0].Type)
}
