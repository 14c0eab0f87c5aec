package upgrade

import (
	"fmt"
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// cancelClaimed follows the changelog's steps for a topic in which messages are cancelled. Workers
// of the last release do not know cancelled_at, so the topic is paused while both releases run.
func cancelClaimed(t *testing.T, program, engine string) {
	d := emptyDatabase(t, engine)
	journal := rig.NewJournal(t)
	wait := journal.Path() + ".wait"
	require.NoError(t, os.WriteFile(wait, nil, 0o600))
	start := func() func() { return startEarlier(t, program, d.Name(), d.dsn, journal.Path(), "reminder") }
	stopEarlier := start()
	require.NoError(t, d.Use(outbox.Plugin{}))
	r := &rig.Rig{TB: t, DB: d.DB}
	reminder, lane := outbox.Message{Topic: "reminder"}, outbox.Lane{Topic: "reminder"}
	cancel := func(id int64) {
		require.NoError(t, d.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{id}})
			return err
		}))
		require.Equal(t, 1, r.Count("id = ? AND status = 'processing' AND cancelled_at IS NOT NULL", id))
	}
	claim := func() []outbox.ClaimedMessage {
		claimed, err := outbox.Claim(d.DB, outbox.ClaimOptions{Topic: "reminder", Owner: "today", Limit: 10})
		require.NoError(t, err)
		return claimed
	}

	// The deploy: an attempt of the last release outlasts the pause, and fails after the Cancel.
	receipts := rig.Enqueue(t, d.DB, reminder, reminder)
	paid, unpaid := receipts[0].ID, receipts[1].ID
	r.Await("both are claimed", func() bool { return r.Count("topic = 'reminder' AND attempts = 1") == 2 })
	require.NoError(t, outbox.Pause(d.DB, lane, outbox.PauseOptions{}))
	cancel(paid)
	require.NoError(t, os.Remove(wait))
	r.Await("both have failed", func() bool { return r.Count("topic = 'reminder' AND status = 'pending'") == 2 })
	r.Exec("UPDATE outbox SET due_at = created_at WHERE id IN (?, ?)", paid, unpaid)
	stopEarlier()
	_, err := outbox.Resume(d.DB, lane)
	require.NoError(t, err)
	claimed := claim()
	require.Len(t, claimed, 1)
	require.Equal(t, unpaid, claimed[0].ID)
	require.Equal(t, 1, r.Count("id = ? AND status = 'cancelled' AND attempts = 1", paid))

	// The rollback: the worker of this release has crashed with a cancelled message.
	require.NoError(t, outbox.Pause(d.DB, lane, outbox.PauseOptions{}))
	stopEarlier = start()
	cancel(unpaid)
	r.Exec("UPDATE outbox SET leased_until = created_at WHERE id = ?", unpaid)
	left := rig.Scalar[int64](t, d.DB,
		"SELECT id FROM outbox WHERE cancelled_at IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL")
	const countedAlready = 3
	d.outbox(t, countedAlready, "cancel", "--id", fmt.Sprint(left))
	_, err = outbox.Resume(d.DB, lane)
	require.NoError(t, err)
	next := rig.Enqueue(t, d.DB, reminder)[0].ID
	r.Await("the last release attempts the topic", func() bool { return r.Count("id = ? AND attempts > 0", next) == 1 })
	stopEarlier()
	require.Equal(t, 1, r.Count("id = ? AND status = 'cancelled' AND attempts = 2", unpaid))
}
