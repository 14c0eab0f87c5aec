package transport

import (
	"bufio"
	"bytes"
	"database/sql"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// ping returns the error of connecting with a driver.
func ping(t *testing.T, driver, dsn string) error {
	pool, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	defer pool.Close()
	return pool.PingContext(t.Context())
}

func TestARenderIsRetriedIfNoPreparedStatementIsLeft(t *testing.T) {
	rig.EachOwnMySQL(t, func(t *testing.T, dsn string) {
		db := rig.OpenGorm(t, mysql.Open(dsn), gorm.Config{})
		rig.Exec(t, db, "SET GLOBAL max_prepared_stmt_count = 0")
		err := db.Raw("SELECT ?", 1).Scan(new(int)).Error
		require.Equal(t, 1461, dbconn.MySQLNumber(err))
		requireAfterRender(t, outbox.StatusPending, err)
	})
}

// The server sends these errors in place of its greeting, and without a SQLSTATE.
func TestARenderIsRetriedIfMySQLTurnsAConnectionAway(t *testing.T) {
	for _, number := range []uint16{1129, 1130, 1135} {
		address := tcpServer(t, func(conn net.Conn, _ *bufio.Reader) {
			payload := append(binary.LittleEndian.AppendUint16([]byte{0xff}, number), "Not now"...)
			_, _ = conn.Write(append([]byte{byte(len(payload)), 0, 0, 0}, payload...))
		})
		err := ping(t, "mysql", "app@tcp("+address+")/app")
		require.EqualValues(t, number, dbconn.MySQLNumber(err))
		requireAfterRender(t, outbox.StatusPending, err)
	}
}

// The server responds to the request for TLS with an error, which drivers take for a refusal.
func TestARenderIsRetriedIfPostgreSQLCannotFork(t *testing.T) {
	address := tcpServer(t, func(conn net.Conn, r *bufio.Reader) {
		_, _ = io.ReadFull(r, make([]byte, 8))
		_, _ = io.WriteString(conn, "Ecould not fork new process for connection: Cannot allocate memory\n\x00")
		silent(conn, r)
	})
	for _, driver := range []string{"pgx", "postgres"} {
		requireAfterRender(t, outbox.StatusPending, ping(t, driver, "postgres://app@"+address+"/app?sslmode=require"))
	}
}

// migration has a statement that takes away something that a query needs, and one that restores it.
type migration struct{ take, restore string }

// withoutPrivilege returns a handle for a user who may read the table customers, and the migration
// that revokes this. The handle is nil if the server has no users: MariaDB runs without them here.
func withoutPrivilege(t *testing.T, engine string, db *gorm.DB) (*gorm.DB, migration) {
	m := migration{"REVOKE SELECT ON customers FROM renderer", "GRANT SELECT ON customers TO renderer"}
	var dialector gorm.Dialector
	switch d := db.Dialector.(type) {
	case *postgres.Dialector:
		rig.Exec(t, db, "CREATE ROLE renderer")
		t.Cleanup(func() { rig.Exec(t, db, "DROP OWNED BY renderer; DROP ROLE renderer") })
		dialector = postgres.Open(d.DSN + "&role=renderer")
	case *mysql.Dialector:
		if engine == "mariadb" {
			return nil, m
		}
		rig.Exec(t, db, "CREATE USER renderer")
		t.Cleanup(func() { rig.Exec(t, db, "DROP USER renderer") })
		cfg, err := mysqldriver.ParseDSN(d.DSN)
		require.NoError(t, err)
		cfg.User, cfg.Passwd = "renderer", ""
		dialector = mysql.Open(cfg.FormatDSN())
	default:
		return nil, m
	}
	rig.Exec(t, db, m.restore)
	return rig.OpenGorm(t, dialector, gorm.Config{}), m
}

func TestARenderWaitsThreeAttemptsForAMigration(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			rig.Exec(t, db, "CREATE TABLE customers (nickname text)")
			t.Run("table", func(t *testing.T) {
				requireThreeRetries(t, db, db, migration{
					"ALTER TABLE customers RENAME TO clients", "ALTER TABLE clients RENAME TO customers",
				})
			})
			t.Run("column", func(t *testing.T) {
				requireThreeRetries(t, db, db, migration{
					"ALTER TABLE customers RENAME COLUMN nickname TO alias",
					"ALTER TABLE customers RENAME COLUMN alias TO nickname",
				})
			})
			if reader, m := withoutPrivilege(t, engine.Name, db); reader != nil {
				t.Run("privilege", func(t *testing.T) { requireThreeRetries(t, db, reader, m) })
			}
		})
	}
}

// requireThreeRetries checks that the fourth attempt sends the messages if the migration has ended,
// and rejects them otherwise.
func requireThreeRetries(t *testing.T, owner, reader *gorm.DB, m migration) {
	query := func() error { return reader.Raw("SELECT nickname FROM customers").Scan(&[]string{}).Error }
	for _, ends := range []bool{true, false} {
		var log bytes.Buffer
		db, p := rendering(t, &log, query)
		count := func(status outbox.Status, code string) int {
			return rig.Scalar[int](t, db, `SELECT count(*) FROM outbox
				WHERE status = ? AND last_error_category = 'template' AND last_error_code = ?`, status, code)
		}
		rig.Exec(t, owner, m.take)
		cause := query()
		require.Error(t, cause)
		for range 3 {
			require.Equal(t, 3, p.ProcessOnce(t.Context()).Retried, cause)
			require.Equal(t, 3, count(outbox.StatusPending, "unavailable"))
			outboxtest.Elapse(t, db, time.Hour)
		}
		if ends {
			rig.Exec(t, owner, m.restore)
			require.Equal(t, 3, p.ProcessOnce(t.Context()).Sent)
		} else {
			require.Equal(t, 3, p.ProcessOnce(t.Context()).Rejected)
			require.Equal(t, 3, count(outbox.StatusRejected, "render"))
			rig.Exec(t, owner, m.restore)
		}
		require.Contains(t, log.String(), "unavailable")
		require.NotRegexp(t, "customers|nickname", log.String(), "the log has the error's text")
	}
}
