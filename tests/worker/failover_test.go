package worker

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// makeSessionsReadOnly makes every session of a pool refuse writes for good, as sessions do whose
// server has become the standby in a failover. Sessions that the pool opens later may write. It
// returns the process IDs of the old ones.
func makeSessionsReadOnly(t *testing.T, db *gorm.DB, sessions int) (old []int) {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxIdleConns(sessions)
	pool.SetMaxOpenConns(sessions) // or a running worker would keep a session that can write
	defer pool.SetMaxOpenConns(0)
	held := make([]*sql.Conn, sessions)
	for i := range held {
		held[i], err = pool.Conn(t.Context())
		require.NoError(t, err)
		_, err = held[i].ExecContext(t.Context(), "SET default_transaction_read_only = on")
		require.NoError(t, err)
		old = append(old, processOf(t, held[i]))
	}
	for _, conn := range held {
		require.NoError(t, conn.Close())
	}
	return old
}

func processOf(t *testing.T, conn *sql.Conn) (pid int) {
	t.Helper()
	require.NoError(t, conn.QueryRowContext(t.Context(), "SELECT pg_backend_pid()").Scan(&pid))
	return pid
}

func haveEnded(r *rig.Rig, sessions []int) bool {
	return rig.Scalar[int](r, r.DB, "SELECT count(*) FROM pg_stat_activity WHERE pid IN ?", sessions) == 0
}

// withOnlyOldSessions calls do while it occupies the idle sessions of a pool that are not old.
func withOnlyOldSessions(t *testing.T, db *gorm.DB, old []int, do func()) {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	idle := make([]*sql.Conn, pool.Stats().Idle)
	for i := range idle {
		idle[i], err = pool.Conn(t.Context())
		require.NoError(t, err)
	}
	for _, conn := range idle {
		if slices.Contains(old, processOf(t, conn)) {
			require.NoError(t, conn.Close())
		} else {
			defer conn.Close()
		}
	}
	do()
}

// After a failover, the pool would keep sessions whose statements fail with SQLSTATE 25006.
func TestAWorkerLeavesConnectionsThatCannotWriteAnyMore(t *testing.T) {
	t.Parallel()
	const sessions = 8
	r := rig.New(t)
	db := r.Open()
	g := rig.NewGate(t, rig.Accept)
	r.Enqueue(1, outbox.Message{Type: "in flight"})
	r.Start(r.Processor(db, outbox.ProcessorConfig{
		PollInterval: 50 * time.Millisecond,
		Transports: rig.Only(func(ctx context.Context, d outbox.Delivery) (string, error) {
			if d.Type == "in flight" {
				return g.Send(ctx, d)
			}
			return "", nil
		}),
	}))
	rig.Wait(r, "a delivery", g.Entered)

	old := makeSessionsReadOnly(t, db, sessions)
	g.Open()
	r.Enqueue(20, outbox.Message{})

	r.Await("all are sent", func() bool { return r.Count("status = 'sent' AND attempts = 1") == 21 })

	// The worker checks the sessions that are idle when one refuses a write. A session that was in
	// use just then stays in the pool until the worker tries to write on it too.
	r.Await("the old sessions have ended", func() bool {
		withOnlyOldSessions(t, db, old, func() {
			r.Enqueue(1, outbox.Message{})
			r.Await("it is sent", func() bool { return r.Count("status <> 'sent' OR attempts <> 1") == 0 })
		})
		return haveEnded(r, old)
	})
}

// An app that calls ProcessOnce loses no round, because the first heartbeat meets those sessions.
func TestOnARoundForAScheduler(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	db := r.Open()
	p := r.Processor(db, outbox.ProcessorConfig{})
	makeSessionsReadOnly(t, db, 4)
	r.Enqueue(1, outbox.Message{})
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(p.ProcessOnce(t.Context())))

	// A round that follows at once writes no heartbeat, so its claim meets them.
	old := makeSessionsReadOnly(t, db, 4)
	r.Enqueue(1, outbox.Message{})
	require.Equal(t, "25006", p.ProcessOnce(t.Context()).LastError)
	r.Await("one refusal has ended all idle sessions", func() bool { return haveEnded(r, old) })
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(p.ProcessOnce(t.Context())))
}
