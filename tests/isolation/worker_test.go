package isolation

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// strictly sets a strict isolation level for the sessions of a pool.
func strictly(level sql.IsolationLevel) rig.Option {
	return rig.Setting("default_transaction_isolation", strings.ToLower(level.String()))
}

// eachWorkerLevel runs a test with workers whose sessions have a strict level by default.
func eachWorkerLevel(t *testing.T, test func(r *rig.Rig, level rig.Option)) {
	for _, level := range strictLevels {
		t.Run(level.String(), func(t *testing.T) {
			t.Parallel()
			test(rig.New(t), strictly(level))
		})
	}
}

// Another transaction has written the records of a claim since its snapshot, and the claim is
// refused. It claims nothing, charges no attempt and delivers nothing.
func TestIsolation_AClaimThatIsRefusedTakesNothing(t *testing.T) {
	t.Parallel()
	eachWorkerLevel(t, func(r *rig.Rig, level rig.Option) {
		calls := rig.NewJournal(r)
		db := r.Open(level)
		pool, err := db.DB()
		require.NoError(r, err)
		pool.SetMaxOpenConns(1)
		p := r.Processor(
			db,
			outbox.ProcessorConfig{
				Transports:   map[string]outbox.Transport{rig.Orders: calls.Transport("worker", rig.Accept)},
				PollInterval: time.Hour, // until it asks again which topics have work
			},
		)
		r.Enqueue(1, outbox.Message{Type: "first"})
		require.Equal(r, 1, p.ProcessOnce(context.Background()).Sent) // prepares the statement
		r.Enqueue(5, outbox.Message{})
		other := r.DB.Begin()
		require.NoError(r, other.Exec("LOCK TABLE outbox IN EXCLUSIVE MODE").Error) // reads pass
		round := r.Round(context.Background(), p)
		rig.WaitsForLock(r, r.DB) // with its snapshot taken
		require.NoError(r, other.Exec("UPDATE outbox SET report_code = 'x'").Error)
		require.NoError(r, other.Commit().Error)

		require.Equal(r, outbox.Summary{Errors: 1, LastError: "40001"}, rig.Counts(rig.Wait(r, "the round", round)))
		require.Equal(r, 5, r.Count("status = 'pending' AND attempts = 0"))
		require.Len(r, calls.Begun(r), 1)

		require.Equal(r, outbox.Summary{Claimed: 5, Sent: 5}, rig.Counts(p.ProcessOnce(context.Background())))
		require.Equal(r, 6, r.Count("status = 'sent' AND attempts = 1"))
	})
}

// Purge meets a record that the app is writing. It deletes the others, and that one once the app has
// committed.
func TestIsolation_PurgeReturnsToALockedRecord(t *testing.T) {
	t.Parallel()
	eachWorkerLevel(t, func(r *rig.Rig, level rig.Option) {
		receipts := r.Enqueue(3, outbox.Message{})
		require.Equal(r, 3, r.Processor(r.Open(), outbox.ProcessorConfig{}).ProcessOnce(r.Context()).Sent)
		everything := outbox.PurgeOptions{Before: time.Now().Add(time.Hour), Filter: outbox.Filter{All: true}}
		app := r.DB.Begin()
		found, err := outbox.RecordReport(app, arrived(receipts[1]))
		require.NoError(r, err)
		require.True(r, found)
		strict := r.Open(level)
		everything.Progress = func(done int64) {
			if done == 2 {
				require.NoError(r, app.Commit().Error)
			}
		}
		n, err := outbox.Purge(strict, everything)
		require.NoError(r, err)
		require.EqualValues(r, 3, n)
		require.Zero(r, r.Count("true"))
	})
}

// A worker that has stalled writes while another claim of its record commits. It finds its lease
// gone, and leaves the record alone. On a plain table, the first write skips the changed record.
// With a foreign key, it tries to lock the record, and the database refuses that.
func TestIsolation_AWriteThatMeetsAnotherClaim(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { meetAnotherClaim(t, "", "") })
	t.Run("with a foreign key", func(t *testing.T) { meetAnotherClaim(t, "REFERENCES outbox", "40001") })
}

func meetAnotherClaim(t *testing.T, constraint, lastError string) {
	eachWorkerLevel(t, func(r *rig.Rig, level rig.Option) {
		r.Exec("CREATE TABLE notes (record_id bigint " + constraint + ")")
		db := r.Open(level)
		pool, err := db.DB()
		require.NoError(r, err)
		pool.SetMaxOpenConns(1)
		r.Enqueue(1, outbox.Message{})
		first := r.Processor(db, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
		require.Equal(r, 1, first.ProcessOnce(context.Background()).Sent) // prepares the statement
		r.Exec("DELETE FROM outbox")
		r.Enqueue(1, outbox.Message{})
		g := rig.NewGate(r, rig.Accept)
		round := r.Round(context.Background(), r.Processor(db, outbox.ProcessorConfig{Transports: rig.Only(g.Send)}))
		rig.Wait(r, "a delivery", g.Entered)
		other := r.DB.Begin()
		// The write skips a locked record, but waits for a locked table with its snapshot taken.
		require.NoError(r, other.Exec("LOCK TABLE outbox IN EXCLUSIVE MODE").Error)
		require.NoError(
			r, other.Exec(`UPDATE outbox SET lease_token = 'another', lease_owner = 'another', attempts = 2`).Error,
		)
		g.Open()
		rig.WaitsForLock(r, r.DB)
		require.NoError(r, other.Commit().Error)

		require.Equal(
			r, outbox.Summary{Claimed: 1, Lost: 1, LastError: lastError}, rig.Counts(rig.Wait(r, "the round", round)),
		)
		require.Equal(
			r, 1, r.Count("status = 'processing' AND lease_token = 'another' AND attempts = 2 AND external_id IS NULL"),
		)
	})
}
