package store

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// session returns the outbox's own handle on db, with the same context.
func session(db *gorm.DB) *gorm.DB { return dbconn.Session(db.Statement.Context, db) }

// params are the named parameters of a statement.
type params = map[string]any

// numberedParams replaces numbered parameters (?1, ?2) by plain ones, and returns the arguments in
// the order in which the statement uses them. A numbered parameter can be used several times or not
// at all.
func numberedParams(statement string, args []any) (string, []any) {
	at := strings.IndexByte(statement, '?')
	if at < 0 && strings.Contains(statement, "@") {
		return statement, args // named
	}
	if at < 0 {
		return statement, nil
	}
	if at+1 == len(statement) || statement[at+1] < '1' || statement[at+1] > '9' {
		return statement, args
	}
	parts := strings.Split(statement, "?")
	used := make([]any, 0, len(parts)-1)
	for i, part := range parts[1:] {
		used = append(used, args[part[0]-'1'])
		parts[i+1] = part[1:]
	}
	return strings.Join(parts, "?"), used
}

// execute runs a statement that returns no rows.
func execute(db *gorm.DB, statement string, args ...any) *gorm.DB {
	statement, args = numberedParams(statement, args)
	return db.Exec(statement, args...)
}

// collect runs a statement and calls scan for each row. Outside a transaction, it also discards the
// stale connections of the pool when it meets one.
func collect(db *gorm.DB, scan func(*sql.Rows) error, statement string, args ...any) error {
	statement, args = numberedParams(statement, args)
	began := time.Now()
	rows, err := raw(db, statement+planComment(db), args).Rows()
	err = scanAll(rows, err, scan)
	dbconn.DiscardAfter(db, err, began)
	return err
}

// collectRow runs a statement and scans its row into dest. Without a row, dest is unchanged.
func collectRow(db *gorm.DB, statement string, args []any, dest ...any) error {
	return collect(db, func(rows *sql.Rows) error { return rows.Scan(dest...) }, statement, args...)
}

// collectTexts runs a statement that returns one text per row.
func collectTexts(db *gorm.DB, statement string, args ...any) (texts []string, err error) {
	err = collect(db, func(rows *sql.Rows) error {
		var text string
		err := rows.Scan(&text)
		texts = append(texts, text)
		return err
	}, statement, args...)
	return texts, err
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

// bind replaces the question marks of a statement by the engine's placeholders, so that GORM does
// not have to do it at each call.
func bind(db *gorm.DB, statement string) string {
	vars := make([]any, strings.Count(statement, "?"))
	return dbconn.Session(context.Background(), db).Raw(statement, vars...).Statement.SQL.String()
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

// collect runs a statement from bind and calls scan for each row.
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

// null returns nil, which is NULL in SQL, for an empty text.
func null(s string) any {
	if s == "" {
		return nil
	}
	return s
}
