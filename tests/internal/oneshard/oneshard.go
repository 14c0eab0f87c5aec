// Package oneshard has the calls of an application that must stay on one shard of Vitess.
package oneshard

import (
	"errors"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// order is a business row that is on the shard of its tenant.
type order struct {
	ID       int64
	TenantID string
}

// Application calls everything that an application calls in a transaction with a row of its own.
func Application(t *testing.T, db *gorm.DB, tenant string) {
	do := func(work func(tx *gorm.DB) error) {
		t.Helper()
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			if err := tx.Create(&order{TenantID: tenant}).Error; err != nil {
				return err
			}
			return work(tx)
		}))
	}
	enqueue := func(keys ...string) (receipts []outbox.Receipt) {
		t.Helper()
		var ms []outbox.Message
		for _, key := range keys {
			ms = append(ms, rig.Keyed("order", tenant, key))
		}
		do(func(tx *gorm.DB) (err error) {
			receipts, err = outbox.EnqueueAll(tx, ms)
			return err
		})
		return receipts
	}
	first := enqueue("2")[0]
	again := enqueue("3", "2", "1") // not in the order of the keys
	require.Equal(t, rig.Repeat(first), again[1])
	require.True(t, again[0].New && again[2].New)
	require.Less(t, again[0].ID, again[2].ID, "ids have the order of the call")

	do(func(tx *gorm.DB) error {
		err := tx.Transaction(func(inner *gorm.DB) error { // a savepoint
			_, err := outbox.EnqueueAll(inner, []outbox.Message{
				rig.Keyed("order", tenant, "4"), rig.Keyed("order", tenant, "5"),
			})
			return errors.Join(rig.ErrUndo, err)
		})
		require.Equal(t, rig.ErrUndo.Error(), err.Error())
		return nil
	})
	do(func(tx *gorm.DB) error {
		n, err := outbox.Cancel(tx, outbox.Filter{TenantID: tenant, IdempotencyKey: "2"})
		require.EqualValues(t, 1, n)
		return err
	})
	heir := enqueue("2")[0]
	require.True(t, heir.New, "it takes over the key of the cancelled message")
	do(func(tx *gorm.DB) error {
		address := "new@example.com"
		revised, err := outbox.Revise(tx, heir.ID, outbox.Revision{Recipient: &address, TenantID: tenant})
		require.True(t, revised)
		return err
	})
	do(func(tx *gorm.DB) error {
		found, err := outbox.RecordReport(tx, outbox.DeliveryReport{
			Reference: outbox.Delivery{ID: first.ID, MessageID: first.MessageID}.Reference(),
			TenantID:  tenant, Status: outbox.ReportDelivered, At: time.Now(),
		})
		require.True(t, found)
		return err
	})
	do(func(tx *gorm.DB) error { return replaceCopies(t, tx, tenant, first.MessageID) })
	do(func(tx *gorm.DB) error { return postponeClaimed(t, tx, tenant) })
	for _, want := range []bool{true, false} {
		do(func(tx *gorm.DB) error {
			ran, err := outbox.ConsumeOnceFor(tx, tenant, "credits", first.MessageID, func(tx *gorm.DB) error {
				return tx.Create(&order{TenantID: tenant}).Error
			})
			require.Equal(t, want, ran)
			return err
		})
	}
}

// postponeClaimed replaces a message that looks claimed, and repeats its request.
func postponeClaimed(t *testing.T, tx *gorm.DB, tenant string) error {
	old := rig.Keyed("reminder", tenant, "today")
	old.OrderingKey, old.Replace = "booking:1", true
	claimed, err := outbox.Enqueue(tx, old)
	require.NoError(t, err)
	rig.Exec(t, tx, "UPDATE outbox SET status = 'processing' WHERE id = ? AND tenant_id = ?", claimed.ID, tenant)
	later := old
	later.IdempotencyKey, later.ScheduledFor = "tomorrow", time.Now().Add(24*time.Hour)
	_, err = outbox.Enqueue(tx, later)
	require.NoError(t, err)
	again, err := outbox.Enqueue(tx, old)
	require.False(t, again.New)
	require.Equal(t, outbox.StatusCancelled, again.Status)
	return err
}

// replaceCopies enqueues two versions of a message for two topics each, as a Route would.
func replaceCopies(t *testing.T, tx *gorm.DB, tenant, messageID string) error {
	for _, key := range []string{"v1", "v2"} {
		m := rig.Keyed("price", tenant, key)
		m.MessageID, m.OrderingKey, m.Replace = messageID, "product:1", true
		other := m
		other.Topic, other.IdempotencyKey = "search", key+" for search"
		receipts, err := outbox.EnqueueAll(tx, []outbox.Message{m, other})
		if err != nil {
			return err
		}
		require.True(t, receipts[0].New && receipts[1].New)
	}
	return nil
}
