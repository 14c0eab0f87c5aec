package cost

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/binary"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"modernc.org/libc"
	sqlite3 "modernc.org/sqlite/lib"
)

// sqliteEngine has no rowsRead, because SQLite counts only pages.
var sqliteEngine = engine{
	name: "sqlite",
	start: func(*testing.T) func(testing.TB) string {
		return func(t testing.TB) string { return rig.SQLiteDSN(filepath.Join(t.TempDir(), "app.db")) }
	},
	connector: func(_ *testing.T, d *database, _ bool) (driver.Connector, error) {
		pool, err := sql.Open(sqlite.DriverName, d.dsn)
		if err != nil {
			return nil, err
		}
		return sqliteConnector{pool.Driver(), d.dsn}, pool.Close()
	},
	dialector: func(pool *sql.DB) gorm.Dialector { return sqlite.Dialector{Conn: pool} },

	numbers: "(WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT %d) SELECT n FROM s)",
	ago:     "strftime('%%Y-%%m-%%d %%H:%%M:%%f+00:00', unixepoch() - (%s), 'unixepoch')",
	uuid:    "%s",
	analyze: "ANALYZE",
	vacuum:  "VACUUM",
}

type sqliteConnector struct {
	driver driver.Driver
	dsn    string
}

func (c sqliteConnector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dsn) }
func (c sqliteConnector) Driver() driver.Driver                        { return c.driver }

// rowsPerPage is about how many of the tests' records fit on a page of SQLite.
const rowsPerPage = 10

// pagesRead returns how many pages the only connection of db has fetched. The driver has no method
// for that, so it passes the connection's handle to SQLite itself.
func pagesRead(t *testing.T, db *gorm.DB) (pages int) {
	pool, err := db.DB()
	require.NoError(t, err)
	conn, err := pool.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	tls := libc.NewTLS()
	defer tls.Close()
	counts := tls.Alloc(8) // the current and the highest value
	defer tls.Free(8)
	require.NoError(t, conn.Raw(func(c any) error {
		handle := uintptr(reflect.ValueOf(c).Elem().FieldByName("db").Uint())
		for _, counter := range []int32{sqlite3.SQLITE_DBSTATUS_CACHE_HIT, sqlite3.SQLITE_DBSTATUS_CACHE_MISS} {
			require.Zero(t, sqlite3.Xsqlite3_db_status(tls, handle, counter, counts, counts+4, 0))
			pages += int(binary.NativeEndian.Uint32(libc.GoBytes(counts, 4)))
		}
		return nil
	}))
	return pages
}
