package mysql

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Without --single-transaction, mysqldump holds LOCK TABLES for as long as it runs. A statement that
// went on waiting after its client has given up would keep a connection for all that time.
func TestLockedTablesKeepNoAbandonedConnections(t *testing.T) {
	for name, locked := range map[string]string{"all tables": "outbox%", "the records": "outbox"} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, database newDatabase) {
				t.Parallel()
				lockedTablesKeepNoConnections(t, database(t), locked)
			})
		})
	}
}

func lockedTablesKeepNoConnections(t *testing.T, dsn, locked string) {
	db := open(t, dsn, nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	box := &rig.Mailbox{}
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Lease: 6 * time.Second, Timeout: time.Second, Logger: slog.New(slog.DiscardHandler),
		Topics: map[string]outbox.TopicConfig{"email": {
			Transport: box, DeadLetter: func(*gorm.DB, outbox.Record) error { return nil },
		}},
	})
	require.NoError(t, err)
	dead := rig.Enqueue(t, db, rig.Mail("dead"), rig.Mail("waiting"))[0].ID
	rig.Exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = UTC_TIMESTAMP(6) WHERE id = ?", dead)

	unlock := lockTables(t, open(t, dsn, nil), locked)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	var jobs sync.WaitGroup
	jobs.Go(func() { p.ProcessAll(ctx) })
	jobs.Go(func() { _, _ = outbox.ApplyRetention(ctx, db, outbox.Retention{Sent: time.Hour}) })
	defer jobs.Wait()
	waiting := func() int {
		return rig.Scalar[int](t, db, `SELECT count(*) FROM information_schema.processlist
			WHERE db = database() AND state LIKE 'Waiting for table%'`)
	}
	rig.Await(t, "a statement waits for the tables", func() bool { return waiting() > 0 })
	jobs.Wait()
	rig.Await(t, "the server ends the abandoned statements", func() bool { return waiting() == 0 })
	require.Empty(t, box.Types())

	unlock()
	rig.Drain(t, db, box)
	require.Equal(t, []string{"waiting"}, box.Types())
}

// lockTables locks the tables that match a pattern as mysqldump does.
func lockTables(t *testing.T, db *gorm.DB, pattern string) (unlock func()) {
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	var tables []string
	require.NoError(t, db.Raw("SHOW TABLES LIKE '"+pattern+"'").Scan(&tables).Error)
	rig.Exec(t, db, "LOCK TABLES "+strings.Join(tables, " READ, ")+" READ")
	return func() { rig.Exec(t, db, "UNLOCK TABLES") }
}

func TestTheApplicationKeepsItsLockWaitTimeout(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		rig.Exec(t, db, "SET SESSION lock_wait_timeout = 1234")
		rig.Enqueue(t, db, rig.Mail("x"))
		require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
		require.Equal(t, 1234, rig.Scalar[int](t, db, "SELECT @@lock_wait_timeout"))
	})
}
