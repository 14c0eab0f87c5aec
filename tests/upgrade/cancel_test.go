package upgrade

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// cancelClaimed cancels a message while a worker of the last release attempts it. That worker knows
// nothing of the mark, but must take the record for expired.
func cancelClaimed(t *testing.T, program, engine string) {
	d := emptyDatabase(t, engine)
	journal := rig.NewJournal(t)
	wait := journal.Path() + ".wait"
	require.NoError(t, os.WriteFile(wait, nil, 0o600))
	stopEarlier := startEarlier(t, program, d.Name(), d.dsn, journal.Path(), "reminder")
	require.NoError(t, d.Use(outbox.Plugin{}))
	r := &rig.Rig{TB: t, DB: d.DB}
	reminder := outbox.Message{Topic: "reminder"}
	receipts := rig.Enqueue(t, d.DB, reminder, reminder)
	paid, unpaid := receipts[0].ID, receipts[1].ID
	r.Await("both are claimed", func() bool { return r.Count("topic = 'reminder' AND attempts = 1") == 2 })

	require.NoError(t, d.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{paid}})
		return err
	}))
	require.Equal(t, 1, r.Count("id = ? AND status = 'processing'", paid))
	require.NoError(t, os.Remove(wait))
	r.Await("one has ended, and the other is retried", func() bool {
		r.Exec("UPDATE outbox SET due_at = created_at WHERE status = 'pending' AND id IN (?, ?)", paid, unpaid)
		return r.Count("id = ? AND dead_at IS NOT NULL OR id = ? AND attempts > 1", paid, unpaid) == 2
	})
	stopEarlier()
	record, err := outbox.Get(d.DB, paid, outbox.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, outbox.StatusExpired, record.Status)
	require.Equal(t, 1, record.Attempts)
	require.Nil(t, record.ExpiresAt)
}
