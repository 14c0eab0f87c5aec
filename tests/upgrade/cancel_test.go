package upgrade

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// withdrawClaimed cancels and replaces messages that a worker of the last release is attempting.
// No topic is paused meanwhile.
func withdrawClaimed(t *testing.T, program, engine string) {
	d := emptyDatabase(t, engine)
	journal := rig.NewJournal(t)
	wait := journal.Path() + ".wait"
	require.NoError(t, os.WriteFile(wait, nil, 0o600))
	stopEarlier := startEarlier(t, program, d.Name(), d.dsn, journal.Path(), "failing")
	require.NoError(t, d.Use(outbox.Plugin{}))
	r := &rig.Rig{TB: t, DB: d.DB}
	price := func(key string) outbox.Message {
		return outbox.Message{
			Topic: "failing", OrderingKey: "price", IdempotencyKey: key, Replace: true, MaxAttempts: 1,
		}
	}

	reminder := rig.Enqueue(t, d.DB, outbox.Message{Topic: "failing"})[0].ID
	inFlight := rig.Enqueue(t, d.DB, price("100"))[0].ID
	r.Await("both are claimed", func() bool { return r.Count("topic = 'failing' AND attempts = 1") == 2 })
	require.NoError(t, d.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{reminder}})
		return err
	}))
	keyed, plain := rig.Enqueue(t, d.DB, price("110"))[0].ID, rig.Enqueue(t, d.DB, price(""))[0].ID
	latest := rig.Enqueue(t, d.DB, price("130"))[0].ID
	require.NoError(t, os.Remove(wait))
	r.Await("all have ended", func() bool { return r.Count("topic = 'failing' AND dead_at IS NULL") == 0 })
	stopEarlier()

	require.Equal(t, 1, r.Count("id = ? AND status = 'cancelled' AND attempts = 1", reminder))
	require.Equal(t, 2, r.Count("id IN (?, ?) AND attempts = 0", keyed, plain))
	all := outbox.Filter{IDs: []int64{reminder, inFlight, keyed, plain, latest}}
	n, err := outbox.Redrive(d.DB, outbox.RedriveOptions{Filter: all})
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	require.Equal(t, 1, r.Count("id = ? AND status = 'pending'", latest))
}
