package mysql

import (
	"cmp"
	"strings"
	"sync/atomic"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/faultypool"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// around is called for each commit, and for each statement outside a transaction.
type around = func(statement string, args []any, run func() error) error

// watched returns a dialector for the pool of db whose statements pass through watch.
func watched(t *testing.T, db *gorm.DB, watch around) gorm.Dialector {
	pool, err := db.DB()
	require.NoError(t, err)
	return mysql.New(mysql.Config{Conn: &faultypool.Pool{DB: pool, Around: watch}})
}

func recordsSent(statement string) bool {
	return strings.Contains(statement, "lease_token = ? AND id IN")
}

// keptAndDeleted runs the test on both servers, with and without DeleteSent.
func keptAndDeleted(t *testing.T, test func(t *testing.T, dsn string, plugin outbox.Plugin)) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		for name, deletes := range map[string]bool{"kept": false, "deleted": true} {
			t.Run(name, func(t *testing.T) {
				test(t, database(t), outbox.Plugin{DeleteSent: deletes})
			})
		}
	})
}

// sendOne delivers one message, and calls meanwhile while it is in flight. It checks that the
// outcome is committed, and returns the last error that the processor has met.
func sendOne(t *testing.T, db *gorm.DB, plugin outbox.Plugin, meanwhile func(id int64)) string {
	require.NoError(t, db.Use(plugin))
	id := rig.Enqueue(t, db, rig.Mail("x"))[0].ID
	gate := rig.NewGate(t, rig.Accept)
	ended := round(t, db, gate)
	rig.Wait(t, "the delivery begins", gate.Entered)
	meanwhile(id)
	gate.Open()
	summary := rig.Wait(t, "the round ends", ended)
	require.Equal(t, 1, summary.Sent)
	if plugin.DeleteSent {
		require.Zero(t, rig.Count(t, db, "outbox"))
	} else {
		require.Equal(t, "sent accepted", rig.Scalar[string](t, db,
			"SELECT concat(status, ' ', external_id) FROM outbox WHERE id = ?", id))
	}
	return summary.LastError
}

// The statement runs at the connection's own isolation level, REPEATABLE READ by default. If it
// read more than its record, it would wait for the application's uncommitted message.
func TestOneSentMessageIsRecordedWithoutATransaction(t *testing.T) {
	keptAndDeleted(t, func(t *testing.T, dsn string, plugin outbox.Plugin) {
		results := make(chan error, 10)
		plain := open(t, dsn, param("innodb_lock_wait_timeout", "1"))
		db := rig.OpenGorm(t, watched(t, plain, func(query string, _ []any, run func() error) error {
			err := run()
			if recordsSent(query) {
				results <- err
			}
			return err
		}), gorm.Config{PrepareStmt: true})
		require.Empty(t, sendOne(t, db, plugin, func(int64) {
			require.NoError(t, plain.Use(plugin))
			_, err := outbox.Enqueue(rig.Begin(t, plain), rig.Mail("uncommitted"))
			require.NoError(t, err)
		}))
		require.Len(t, results, 1)
		require.NoError(t, <-results)
	})
}

// The lock stays until the statement has ended. If the statement ignored the limit in the DSN, it
// would end with the deadline of its context instead of the server's error.
func TestOneOutcomeStopsWaitingForALockAndIsWrittenInATransaction(t *testing.T) {
	table := func(t *testing.T, db *gorm.DB, _ int64) func() { return lockTables(t, db, "outbox") }
	row := func(t *testing.T, db *gorm.DB, id int64) func() {
		tx := rig.Begin(t, db)
		rig.Exec(t, tx, "SELECT id FROM outbox WHERE id = ? FOR UPDATE", id)
		return func() { tx.Rollback() }
	}
	for name, tt := range map[string]struct {
		limit string
		lock  func(t *testing.T, db *gorm.DB, id int64) (unlock func())
	}{
		"table":                 {"lock_wait_timeout", table},
		"table without a limit": {"", table},
		"row":                   {"innodb_lock_wait_timeout", row},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			keptAndDeleted(t, func(t *testing.T, dsn string, plugin outbox.Plugin) {
				other := open(t, dsn, nil)
				var limit func(*driver.Config)
				// MariaDB needs no limit of ours, because it notices a client that has given up.
				if tt.limit != "" || isMariaDB(t, other) {
					limit = param(cmp.Or(tt.limit, "lock_wait_timeout"), "1")
				}
				unlock, failed := make(chan func(), 1), make(chan error, 1)
				watch := func(query string, _ []any, run func() error) error {
					err := run()
					if recordsSent(query) {
						failed <- err
						(<-unlock)()
					}
					return err
				}
				db := rig.OpenGorm(t, watched(t, open(t, dsn, limit), watch), gorm.Config{})
				require.Empty(t, sendOne(t, db, plugin, func(id int64) { unlock <- tt.lock(t, other, id) }))
				err := rig.Wait(t, "the statement ends", failed)
				if name == "row" { // Cancel may hold it, so the statement skips it
					require.NoError(t, err)
					return
				}
				require.Equal(t, dbconn.MySQLLockWaitTimeout, dbconn.MySQLNumber(err), err)
			})
		})
	}
}

// A write has ten tries before it fails, and the single statement is one of them. The trigger
// counts in a table that a rollback does not restore.
func TestOneOutcomeIsNotTriedMoreOftenThanOthers(t *testing.T) {
	for conflicts, fails := range map[int]bool{9: false, 10: true} {
		db := open(t, rig.MariaDBDSN(t), nil)
		lastError := sendOne(t, db, outbox.Plugin{}, func(int64) {
			rig.Exec(t, db, "CREATE TABLE conflicts (remaining int) ENGINE = MyISAM")
			rig.Exec(t, db, "INSERT INTO conflicts VALUES (?)", conflicts)
			rig.Exec(t, db, `CREATE TRIGGER conflict BEFORE UPDATE ON outbox FOR EACH ROW
				IF (SELECT remaining FROM conflicts) > 0 THEN
					UPDATE conflicts SET remaining = remaining - 1;
					SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213;
				END IF`)
		})
		require.Equal(t, fails, lastError != "", "after %d conflicts", conflicts)
	}
}

// In a cluster, the sources can be other nodes than the one on which transactions begin.
func TestOneOutcomeIsWrittenOnTheServerOfItsClaim(t *testing.T) {
	dsn := rig.MariaDBDSN(t)
	var routed atomic.Bool
	source := watched(t, open(t, dsn, nil), func(query string, _ []any, run func() error) error {
		if recordsSent(query) {
			routed.Store(true)
		}
		return run()
	})
	db := open(t, dsn, nil)
	require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{Sources: []gorm.Dialector{source}})))
	require.Empty(t, sendOne(t, db, outbox.Plugin{}, func(int64) {}))
	require.False(t, routed.Load())
}
