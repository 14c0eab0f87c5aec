package worker

import (
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// opaquePool does not reveal the pool that it wraps.
type opaquePool struct {
	gorm.ConnPool
	gorm.TxBeginner
}

// wrappedDialector hides the type of a dialector.
type wrappedDialector struct{ *sqlite.Dialector }

// sqliteHandles are the ways in which an application can reach a pool of the pure Go driver.
var sqliteHandles = map[string]func(t *testing.T, pool *sql.DB, dsn string) *gorm.DB{
	"plain": func(t *testing.T, pool *sql.DB, _ string) *gorm.DB {
		return rig.OpenGorm(t, &sqlite.Dialector{Conn: pool}, gorm.Config{})
	},
	"prepared statements": func(t *testing.T, pool *sql.DB, _ string) *gorm.DB {
		return rig.OpenGorm(t, &sqlite.Dialector{Conn: pool}, gorm.Config{PrepareStmt: true})
	},
	"wrappers": func(t *testing.T, pool *sql.DB, _ string) *gorm.DB {
		db, err := gorm.Open(wrappedDialector{&sqlite.Dialector{Conn: opaquePool{pool, pool}}})
		require.NoError(t, err)
		return db
	},
	"a source of dbresolver": func(t *testing.T, pool *sql.DB, dsn string) *gorm.DB {
		db := rig.OpenGorm(t, sqlite.Open(dsn), gorm.Config{})
		sources := []gorm.Dialector{&sqlite.Dialector{Conn: pool}}
		require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{Sources: sources})))
		return db
	},
}

// eachFailedCommit runs a test after the commit of two messages has failed. The pool has one
// connection, so that every statement gets the one on which the commit has failed.
func eachFailedCommit(t *testing.T, plugin outbox.Plugin, test func(t *testing.T, db *gorm.DB, pool *sql.DB)) {
	rig.Needs(t, "sqlite")
	for name, open := range sqliteHandles {
		t.Run(name, func(t *testing.T) {
			dsn := rig.SQLiteDSN(filepath.Join(t.TempDir(), "app.db")) + "&_pragma=foreign_keys(1)"
			pool, err := sql.Open("sqlite", dsn)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, pool.Close()) })
			db := open(t, pool, dsn)
			require.NoError(t, db.Use(plugin))
			pool.SetMaxOpenConns(1)
			rig.Exec(t, db, "CREATE TABLE orders (id int PRIMARY KEY, parent int "+
				"REFERENCES orders DEFERRABLE INITIALLY DEFERRED)")
			rig.Enqueue(t, db, rig.Mail("before"))
			require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)

			ordered := rig.Mail("uncommitted")
			ordered.OrderingKey = "order"
			require.ErrorContains(t, db.Clauses(dbresolver.Write).Transaction(func(tx *gorm.DB) error {
				require.NoError(t, tx.Exec("INSERT INTO orders VALUES (1, 2)").Error)
				_, err := outbox.EnqueueAll(tx, []outbox.Message{rig.Mail("uncommitted"), ordered})
				require.NoError(t, err)
				return nil
			}), "FOREIGN KEY")
			test(t, db, pool)
		})
	}
}

func TestTheMessagesOfAFailedCommitAreNeverSent(t *testing.T) {
	t.Run("oldest first", func(t *testing.T) { testFailedCommit(t, outbox.Plugin{}) })
	t.Run("fair", func(t *testing.T) { testFailedCommit(t, outbox.Plugin{Fair: true}) })
}

func testFailedCommit(t *testing.T, plugin outbox.Plugin) {
	eachFailedCommit(t, plugin, func(t *testing.T, db *gorm.DB, pool *sql.DB) {
		orders := func() (n int) {
			require.NoError(t, pool.QueryRow("SELECT count(*) FROM orders").Scan(&n))
			return n
		}
		rolledBack := orders() == 0 // as glebarez/sqlite does from 1.12.0 on

		mail := &rig.Mailbox{}
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": mail}, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		summary := p.ProcessOnce(t.Context())
		claimed, err := outbox.Claim(db, outbox.ClaimOptions{Topic: "email", Owner: "test"})
		require.Empty(t, claimed)
		require.Empty(t, mail.Types())
		if !rolledBack {
			require.Equal(t, "failed_commit_needs_restart", summary.LastError)
			require.ErrorContains(t, err, "restart the process")
			require.Equal(t, 1, orders(), "the transaction has not been ended")
		}

		pool.SetMaxIdleConns(0) // closes the connection, as a restart does
		rig.Enqueue(t, db, rig.Mail("after"))
		rig.Drain(t, db, mail)
		require.Equal(t, []string{"after"}, mail.Types())
	})
}
