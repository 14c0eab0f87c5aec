package outboxtest_test

import (
	"context"
	"errors"
	"slices"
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

// A transport compares UnknownSince with the time for which its provider remembers a key.
func TestElapseAgesAnUnknownOutcome(t *testing.T) {
	const elapsed = 30 * time.Hour
	for name, attempt := range map[string]func(t *testing.T, db *gorm.DB){
		"a lost response": func(t *testing.T, db *gorm.DB) {
			lost := outboxtest.Fail(policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true})
			transports := map[string]outbox.Transport{"payout": outboxtest.NewRecorder(lost)}
			require.Equal(t, 1, outboxtest.Drain(t, db, transports).Retried)
		},
		"a crash": func(t *testing.T, db *gorm.DB) {
			claimed, err := outbox.Claim(db, outbox.ClaimOptions{Topic: "payout", Owner: "crashed"})
			require.NoError(t, err)
			require.Len(t, claimed, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := sqlitetest.Open(t)
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.Enqueue(tx, outbox.Message{Topic: "payout"})
				return err
			}))
			began := time.Now().Truncate(time.Millisecond)
			attempt(t, db)
			ended := time.Now().Add(time.Millisecond)

			outboxtest.Elapse(t, db, elapsed)

			var since time.Time
			send := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
				since = d.UnknownSince
				return "", nil
			})
			require.Equal(t, 1, outboxtest.Drain(t, db, map[string]outbox.Transport{"payout": send}).Sent)
			require.WithinRange(t, since, began.Add(-elapsed), ended.Add(-elapsed))
		})
	}
}

func TestElapseRefillsARate(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, slices.Repeat([]outbox.Message{{Topic: "sms"}}, 9))
		return err
	}))
	cfg := outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"sms": {Transport: outboxtest.NewRecorder(), Rate: policy.Rate{PerSecond: 0.001, Burst: 3}},
	}}
	require.Equal(t, 3, outboxtest.DrainWith(t, db, cfg).Sent)

	outboxtest.Elapse(t, db, 2000*time.Second)
	require.Equal(t, 2, outboxtest.DrainWith(t, db, cfg).Sent)

	outboxtest.Elapse(t, db, 30*time.Hour)
	require.Equal(t, 3, outboxtest.DrainWith(t, db, cfg).Sent, "no more than the burst")
}
