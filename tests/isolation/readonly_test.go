package isolation

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The database takes no writes, as after a failover or by an operator. What has to write returns
// the code of the database, and what only reads works.
func TestIsolation_AReadOnlyDefault(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(2, outbox.Message{})
	require.Equal(t, 2, r.Processor(r.Open(), outbox.ProcessorConfig{}).ProcessOnce(t.Context()).Sent)
	r.Enqueue(3, outbox.Message{})
	everything := outbox.PurgeOptions{Before: time.Now().Add(time.Hour), Filter: outbox.Filter{All: true}}
	makeReadOnly(r, true)
	db := r.Open()

	for name, write := range map[string]func(tx *gorm.DB) error{
		"Enqueue": func(tx *gorm.DB) error {
			_, err := outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders})
			return err
		},
		"Cancel": func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, outbox.Filter{All: true})
			return err
		},
		"RecordReport": func(tx *gorm.DB) error {
			_, err := outbox.RecordReport(tx, arrived(receipts[0]))
			return err
		},
		"ConsumeOnce": func(tx *gorm.DB) error {
			_, err := outbox.ConsumeOnce(tx, "credits", "m1", func(*gorm.DB) error { return nil })
			return err
		},
	} {
		require.Equal(t, "25006", rig.SQLState(db.Transaction(write)), name)
	}
	_, err := outbox.Purge(db, everything)
	require.Equal(t, "25006", rig.SQLState(err))
	p := r.Processor(db, outbox.ProcessorConfig{})
	require.Equal(t, outbox.Summary{Errors: 1, LastError: "25006"}, rig.Counts(p.ProcessOnce(t.Context())))

	stats, err := outbox.Stats(db)
	require.NoError(t, err)
	require.EqualValues(t, 3, stats[0].Due)
	page, err := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}})
	require.NoError(t, err)
	require.Len(t, page, 5)
	everything.DryRun = true
	n, err := outbox.Purge(db, everything)
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
	n, err = outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{All: true}, DryRun: true})
	require.NoError(t, err)
	require.Zero(t, n)

	makeReadOnly(r, false)
	require.Equal(
		t, outbox.Summary{Claimed: 3, Sent: 3},
		rig.Counts(r.Processor(r.Open(), outbox.ProcessorConfig{}).ProcessOnce(t.Context())),
	)
	require.Equal(t, 5, r.Count("status = 'sent' AND attempts = 1"))
}

// The database becomes read-only during deliveries. Their outcomes wait until it takes writes
// again.
func TestIsolation_ReadOnlyInMidFlight(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(5, outbox.Message{})
	met := &failures{states: map[string]int{}}
	db := r.Open(met.trace)
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxIdleConns(-1) // each statement has a new session
	g := rig.NewGate(t, rig.Accept)
	round := r.Round(
		context.Background(),
		r.Processor(db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: g}}),
	)
	for range 5 {
		rig.Wait(r, "a delivery", g.Entered)
	}
	makeReadOnly(r, true)
	g.Open()
	r.Await("refused twice", func() bool { return met.of("25006") >= 2 })
	makeReadOnly(r, false)

	require.Equal(
		t, outbox.Summary{Claimed: 5, Sent: 5, LastError: "25006"}, rig.Counts(rig.Wait(r, "the round", round)),
	)
	require.Equal(t, 5, r.Count("status = 'sent' AND attempts = 1"))
	require.Empty(t, g.Entered, "delivered once")
}

// makeReadOnly makes sessions that begin later read-only, or no longer. The sessions of the rig
// stay as they are.
func makeReadOnly(r *rig.Rig, on bool) {
	r.Helper()
	name := rig.Scalar[string](r, r.DB, "SELECT current_database()")
	r.Exec(
		fmt.Sprintf(
			"SET default_transaction_read_only = off; ALTER DATABASE %q SET default_transaction_read_only = %t", name,
			on,
		),
	)
}
