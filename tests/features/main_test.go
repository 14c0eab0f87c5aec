// Package features tests what routes, Replace and fallbacks cost, and how they combine.
package features

import (
	"context"
	"database/sql"
	"os"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// cost is the work that the database did for an action.
type cost struct {
	statements int
	rows       int    // rows and index entries read; zero on SQLite, which does not count them
	plans      string // only on SQLite
}

// measure runs an action in a transaction.
func measure(t *testing.T, db *gorm.DB, action func(tx *gorm.DB)) (c cost) {
	t.Helper()
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		before := rowsRead(t, tx)
		observed := tx.WithContext(t.Context())
		observed.Statement.ConnPool = &observer{tx.Statement.ConnPool, t, tx.Name(), &c}
		action(observed)
		c.rows = rowsRead(t, tx) - before
		return nil
	}))
	t.Logf("%d statements read %d rows", c.statements, c.rows)
	return c
}

func rowsRead(t *testing.T, tx *gorm.DB) (n int) {
	t.Helper()
	switch tx.Name() {
	case "postgres":
		return rig.Scalar[int](t, tx, `SELECT sum(pg_stat_get_xact_tuples_returned(oid))
			FROM pg_class WHERE relname LIKE 'outbox%'`)
	case "mysql":
		var counters []struct{ Value int }
		require.NoError(t, tx.Raw(`SHOW SESSION STATUS WHERE Variable_name LIKE 'Handler_read%'
			OR Variable_name = 'Handler_icp_attempts'`).Scan(&counters).Error)
		for _, counter := range counters {
			n += counter.Value
		}
	}
	return n
}

// observer adds the statements of a transaction to a cost.
type observer struct {
	gorm.ConnPool
	t      *testing.T
	engine string
	cost   *cost
}

func (o *observer) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	o.note(ctx, query, args)
	return o.ConnPool.QueryContext(ctx, query, args...)
}

func (o *observer) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	o.note(ctx, query, args)
	return o.ConnPool.ExecContext(ctx, query, args...)
}

func (o *observer) note(ctx context.Context, query string, args []any) {
	o.cost.statements++
	if o.engine != "sqlite" {
		return
	}
	rows, err := o.ConnPool.QueryContext(ctx, "EXPLAIN QUERY PLAN "+query, args...)
	require.NoError(o.t, err)
	defer rows.Close()
	for rows.Next() {
		var number int
		var step string
		require.NoError(o.t, rows.Scan(&number, &number, &number, &step))
		o.cost.plans += step + "\n"
	}
	require.NoError(o.t, rows.Err())
}

// multiply doubles the records that match a condition several times. The new records have no
// idempotency key.
func multiply(t *testing.T, db *gorm.DB, where string, times int) {
	t.Helper()
	columns := strings.Join([]string{
		"tenant_id, topic, type, recipient, payload, message_id, ordering_key, status, attempts",
		"max_attempts, due_at, sent_at, dead_at, blocks_key, last_error_category, last_error_code",
		"created_at, updated_at",
	}, ", ")
	for range times {
		rig.Exec(t, db, "INSERT INTO outbox ("+columns+") SELECT "+columns+" FROM outbox WHERE "+where)
	}
}

// analyze updates the planner's statistics on the servers that do so by themselves.
func analyze(t *testing.T, db *gorm.DB) {
	t.Helper()
	switch db.Name() {
	case "postgres":
		rig.Exec(t, db, "ANALYZE outbox")
	case "mysql":
		rig.Exec(t, db, "ANALYZE TABLE outbox")
	}
}
