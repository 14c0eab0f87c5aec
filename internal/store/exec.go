package store

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// session returns a handle with the connection and the context of db, but without the caller's
// conditions and settings.
func session(db *gorm.DB) *gorm.DB { return dbconn.Session(db.Statement.Context, db) }

// collect runs a statement and calls scan for each row. Outside a transaction, it also discards the
// stale connections of the pool when it meets one.
func collect(db *gorm.DB, scan func(*sql.Rows) error, statement string, args ...any) error {
	began := time.Now()
	rows, err := db.Raw(statement+planComment(db), args...).Rows()
	err = scanAll(rows, err, scan)
	dbconn.DiscardAfter(db, err, began)
	return err
}

// collectRow runs a statement and scans its row into dest. Without a row, dest is unchanged.
func collectRow(db *gorm.DB, statement string, args []any, dest ...any) error {
	return collect(db, func(rows *sql.Rows) error { return rows.Scan(dest...) }, statement, args...)
}

// collectColumn runs a statement that returns one value in each row.
func collectColumn[T any](db *gorm.DB, statement string, args ...any) (column []T, err error) {
	var value T
	err = collect(db, func(rows *sql.Rows) error {
		err := rows.Scan(&value)
		column = append(column, value)
		return err
	}, statement, args...)
	return column, err
}

func scanAll(rows *sql.Rows, err error, scan func(*sql.Rows) error) error {
	if err != nil {
		return err
	}
	for err == nil && rows.Next() {
		err = scan(rows)
	}
	return errors.Join(err, rows.Err(), rows.Close())
}

// direct runs statements in the caller's transaction without GORM. Enqueue uses it because the
// business operation waits for the result, and GORM would take more time than everything else that
// an enqueue does in this process.
type direct struct {
	ctx  context.Context
	pool gorm.ConnPool
}

func directly(tx *gorm.DB) direct {
	return direct{tx.Statement.Context, dbconn.Unprepared(tx.Statement.ConnPool)}
}

// collect runs a statement and calls scan for each row.
func (d direct) collect(scan func(*sql.Rows) error, statement string, args ...any) error {
	rows, err := d.pool.QueryContext(d.ctx, statement, args...)
	return scanAll(rows, err, scan)
}

// exec runs a statement that returns no rows, and returns the number of changed rows.
func (d direct) exec(statement string, args ...any) (changed int64, err error) {
	result, err := d.pool.ExecContext(d.ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// null returns nil, which is NULL in SQL, for an empty string.
func null(s string) any {
	if s == "" {
		return nil
	}
	return s
}
