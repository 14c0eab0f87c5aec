package mix

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// A database is a real server that lives by the clock of a synctest bubble. Each statement first
// sleeps for a virtual latency and then runs while that clock stands still, so the results do not
// depend on the load of the machine. Statements and transactions therefore never overlap, and all
// simulated processes share one connection.
type database struct {
	engine
	t    *testing.T
	pool *sql.DB
	slow bool
}

// engine describes how to connect to a kind of server, and how its statements read the clock.
type engine struct {
	driver    string
	create    func(testing.TB) (dsn string)
	dialector func(gorm.ConnPool) gorm.Dialector
	now       string // the expression for the time
	literal   string // the layout of the time that replaces it; empty: a parameter does
}

// The options in the DSNs only save CPU time.
var engines = map[string]engine{
	"postgres": {
		driver: "pgx", now: "statement_timestamp()",
		create: func(t testing.TB) string {
			return rig.Cluster(t).CreateSchema(t) + "&plan_cache_mode=force_generic_plan&jit=off&enable_seqscan=off&enable_bitmapscan=off"
		},
		dialector: func(pool gorm.ConnPool) gorm.Dialector { return postgres.New(postgres.Config{Conn: pool}) },
	},
	"mariadb": mysqlEngine(rig.MariaDBDSN),
	"mysql":   mysqlEngine(rig.MySQLDSN),
	"sqlite": {
		driver: sqlite.DriverName, now: "'now'", literal: "'2006-01-02 15:04:05.000'",
		create:    func(t testing.TB) string { return rig.SQLiteDSN(filepath.Join(t.TempDir(), "app.db")) },
		dialector: func(pool gorm.ConnPool) gorm.Dialector { return sqlite.Dialector{Conn: pool} },
	},
}

func mysqlEngine(create func(testing.TB) string) engine {
	return engine{
		driver: "mysql", now: "UTC_TIMESTAMP(6)", literal: "(TIMESTAMP '2006-01-02 15:04:05.000000')",
		create:    func(t testing.TB) string { return create(t) + "&interpolateParams=true" },
		dialector: func(pool gorm.ConnPool) gorm.Dialector { return mysql.New(mysql.Config{Conn: pool}) },
	}
}

// withClock replaces the server's clock in a statement by that of the bubble.
func (e engine) withClock(statement string, args []any) (string, []any) {
	now := time.Now().UTC()
	switch {
	case !strings.Contains(statement, e.now):
		return statement, args
	case e.literal != "":
		return strings.ReplaceAll(statement, e.now, now.Format(e.literal)), args
	}
	parameter := fmt.Sprintf("CAST($%d AS timestamptz)", len(args)+1)
	return strings.ReplaceAll(statement, e.now, parameter), append(slices.Clip(args), now)
}

// openDatabase connects from inside the bubble and creates the tables.
func openDatabase(t *testing.T, c config, dsn string) *database {
	db := &database{t: t, engine: engines[c.Engine], slow: c.SlowTable}
	var err error
	db.pool, err = sql.Open(db.driver, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.pool.Close()) })
	db.pool.SetMaxOpenConns(1)
	plain, err := gorm.Open(db.dialector(db.pool), &gorm.Config{Logger: logger.Discard})
	require.NoError(t, err)
	require.NoError(t, plain.Use(outbox.Plugin{Fair: c.Fair}))
	require.NoError(t, plain.Exec("CREATE TABLE deaths (id bigint, at bigint)").Error)
	return db
}

// connect returns a handle for one process.
func (db *database) connect(t *testing.T, c config) (*gorm.DB, *client) {
	cl := &client{db: db}
	handle, err := gorm.Open(db.dialector(cl), &gorm.Config{Logger: logger.Discard})
	require.NoError(t, err)
	plugin := outbox.Plugin{Fair: c.Fair, DeleteSent: c.DeleteSent, SkipMigrate: true}
	if c.Route {
		plugin.Route = route
	}
	require.NoError(t, handle.Use(plugin))
	return handle, cl
}

// Every statement takes one to two times the latency. With config.SlowTable, transactions and
// statements that name a table take slowLatency longer.
const (
	latency     = 5 * time.Millisecond
	slowLatency = 70 * time.Millisecond
)

// client is the connection pool of one process.
type client struct {
	db     *database
	killed atomic.Bool
}

// wait lets the latency pass, and returns an error if the statement must not run.
func (c *client) wait(ctx context.Context, statement string, args []any) error {
	d := latency + rand.N(latency)
	if c.db.slow && (statement == "BEGIN" || strings.Contains(statement, outbox.DefaultTable)) {
		d += slowLatency
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.killed.Load() {
		return net.ErrClosed
	}
	if tracing {
		trace(c.db.t, "%.100s %.200s", strings.Join(strings.Fields(statement), " "), fmt.Sprint(args))
	}
	return nil
}

func (c *client) ExecContext(ctx context.Context, statement string, args ...any) (sql.Result, error) {
	if err := c.wait(ctx, statement, args); err != nil {
		return nil, err
	}
	statement, args = c.db.withClock(statement, args)
	return c.db.pool.Exec(statement, args...)
}

func (c *client) QueryContext(ctx context.Context, statement string, args ...any) (*sql.Rows, error) {
	if err := c.wait(ctx, statement, args); err != nil {
		return nil, err
	}
	statement, args = c.db.withClock(statement, args)
	return c.db.pool.Query(statement, args...)
}

func (c *client) QueryRowContext(ctx context.Context, statement string, args ...any) *sql.Row {
	if err := c.wait(ctx, statement, args); err != nil {
		ended, cancel := context.WithCancel(ctx) // the only way to a Row with an error
		cancel()
		return c.db.pool.QueryRowContext(ended, statement)
	}
	statement, args = c.db.withClock(statement, args)
	return c.db.pool.QueryRow(statement, args...)
}

func (c *client) PrepareContext(context.Context, string) (*sql.Stmt, error) {
	panic("a prepared statement would bypass the clock")
}

func (c *client) BeginTx(ctx context.Context, o *sql.TxOptions) (gorm.ConnPool, error) {
	if err := c.wait(ctx, "BEGIN", nil); err != nil {
		return nil, err
	}
	tx, err := c.db.pool.BeginTx(context.Background(), o)
	if err != nil {
		return nil, err
	}
	return &transaction{tx, c.db}, nil
}

func (c *client) GetDBConn() (*sql.DB, error) { return c.db.pool, nil }

// A transaction takes no time after its start. If it slept while another statement waited for its
// locks, the clock of the bubble would never move again.
type transaction struct {
	*sql.Tx
	db *database
}

func (tx *transaction) ExecContext(_ context.Context, statement string, args ...any) (sql.Result, error) {
	statement, args = tx.db.withClock(statement, args)
	return tx.Exec(statement, args...)
}

func (tx *transaction) QueryContext(_ context.Context, statement string, args ...any) (*sql.Rows, error) {
	statement, args = tx.db.withClock(statement, args)
	return tx.Query(statement, args...)
}

func (tx *transaction) QueryRowContext(_ context.Context, statement string, args ...any) *sql.Row {
	statement, args = tx.db.withClock(statement, args)
	return tx.QueryRow(statement, args...)
}
