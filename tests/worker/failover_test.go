package worker

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// makeSessionsReadOnly makes every session of a pool refuse writes for good, as sessions do whose
// server has become the standby in a failover. Sessions that the pool opens later may write.
func makeSessionsReadOnly(t *testing.T, db *gorm.DB, sessions int) {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxIdleConns(sessions)
	held := make([]*sql.Conn, sessions)
	for i := range held {
		held[i], err = pool.Conn(t.Context())
		require.NoError(t, err)
		_, err = held[i].ExecContext(t.Context(), "SET default_transaction_read_only = on")
		require.NoError(t, err)
	}
	for _, conn := range held {
		require.NoError(t, conn.Close())
	}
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

	makeSessionsReadOnly(t, db, sessions)
	g.Open()
	r.Enqueue(20, outbox.Message{})

	r.Await("all are sent", func() bool { return r.Count("status = 'sent' AND attempts = 1") == 21 })
	var readOnly int
	require.NoError(t, db.Connection(func(conn *gorm.DB) error {
		return conn.Raw("SELECT count(*) WHERE current_setting('transaction_read_only') = 'on'").Scan(&readOnly).Error
	}))
	require.Zero(t, readOnly, "the pool holds none of the old sessions")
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
	makeSessionsReadOnly(t, db, 4)
	r.Enqueue(1, outbox.Message{})
	require.Equal(t, "25006", p.ProcessOnce(t.Context()).LastError)
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(p.ProcessOnce(t.Context())))
}
