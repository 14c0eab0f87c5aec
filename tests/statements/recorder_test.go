package statements

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder is a database/sql connector that records the statements of its connections.
type recorder struct {
	driver driver.Driver
	dsn    string

	mu   sync.Mutex
	sent []string
}

// record opens a pool whose statements are recorded.
func record(t *testing.T, driverName, dsn string) (*sql.DB, *recorder) {
	plain, err := sql.Open(driverName, dsn)
	require.NoError(t, err)
	r := &recorder{driver: plain.Driver(), dsn: dsn}
	require.NoError(t, plain.Close())
	return sql.OpenDB(r), r
}

func (r *recorder) Driver() driver.Driver { return r.driver }

func (r *recorder) Connect(context.Context) (driver.Conn, error) {
	conn, err := r.driver.Open(r.dsn)
	if err != nil {
		return nil, err
	}
	return recorded{conn.(fullConn), r}, nil
}

// lockWait matches a hint whose value depends on how fast the test runs.
var lockWait = regexp.MustCompile(`SET_VAR\(lock_wait_timeout=\d+\)`)

func (r *recorder) add(statement string) {
	statement = lockWait.ReplaceAllString(statement, "SET_VAR(lock_wait_timeout=N)")
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.sent, statement) {
		r.sent = append(r.sent, statement)
	}
}

// take returns the distinct statements since the last call, in the order of their first use.
func (r *recorder) take() (sent []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent, r.sent = r.sent, nil
	return sent
}

// fullConn is what the connections of all three drivers implement.
type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
}

type recorded struct {
	fullConn
	log *recorder
}

func (c recorded) ExecContext(ctx context.Context, q string, args []driver.NamedValue) (driver.Result, error) {
	c.log.add(q)
	return c.fullConn.ExecContext(ctx, q, args)
}

func (c recorded) QueryContext(ctx context.Context, q string, args []driver.NamedValue) (driver.Rows, error) {
	c.log.add(q)
	return c.fullConn.QueryContext(ctx, q, args)
}

func (c recorded) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.fullConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}
