package changes

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"

	"gorm.io/gorm"
)

// table is the result of a query, in the values of the driver.
type table struct {
	columns []string
	rows    [][]any
	err     error // what has ended the rows
}

// query runs a statement on the connection, where no callback can change or answer it.
func (s *statement) query(q *gorm.Statement) (*table, error) {
	rows, err := s.direct().QueryContext(s.stmt.Context, q.SQL.String(), q.Vars...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	t := &table{}
	t.columns, err = rows.Columns()
	for err == nil && rows.Next() {
		row := make([]any, len(t.columns))
		targets := make([]any, len(row))
		for i := range row {
			targets[i] = &row[i]
		}
		err = rows.Scan(targets...)
		t.rows = append(t.rows, row)
	}
	t.err = rows.Err()
	return t, err
}

// read runs a query whose rows are of no use unless they are complete.
func (s *statement) read(sql string, vars ...any) (*table, error) {
	t, err := s.query(s.build(sql, vars...))
	if err != nil {
		return nil, err
	}
	return t, t.err
}

func (s *statement) exec(q *gorm.Statement) (sql.Result, error) {
	return s.direct().ExecContext(s.stmt.Context, q.SQL.String(), q.Vars...)
}

// direct returns the transaction without GORM's cache of prepared statements, which statements with
// keys in their text would fill.
func (s *statement) direct() gorm.ConnPool {
	pool := s.ConnPool
	for {
		prepared, ok := pool.(*gorm.PreparedStmtTX)
		if !ok {
			return pool
		}
		pool = prepared.Tx
	}
}

// cut returns some columns of a table.
func (t *table) cut(from, to int) *table {
	part := &table{columns: t.columns[from:to], rows: make([][]any, len(t.rows)), err: t.err}
	for i, row := range t.rows {
		part.rows[i] = row[from:to]
	}
	return part
}

// replay returns a table as *sql.Rows, the only form in which GORM's callbacks accept rows. Only a
// driver can create them, so the table is served by one.
func (s *statement) replay(t *table) (*sql.Rows, error) {
	if s.replays == nil {
		s.replays = sql.OpenDB(replayer{})
	}
	return s.replays.Query("", &cursor{*t})
}

func (s *statement) closeReplays() {
	if s.replays != nil {
		_ = s.replays.Close()
	}
}

// replayer is a driver, and its connection, that answers a query with the query's only argument.
type replayer struct{}

func (r replayer) Connect(context.Context) (driver.Conn, error) { return r, nil }
func (r replayer) Open(string) (driver.Conn, error)             { return r, nil }
func (r replayer) Driver() driver.Driver                        { return r }
func (replayer) Close() error                                   { return nil }
func (replayer) CheckNamedValue(*driver.NamedValue) error       { return nil }

func (replayer) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (replayer) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }

func (replayer) QueryContext(
	_ context.Context, _ string, args []driver.NamedValue,
) (driver.Rows, error) {
	return args[0].Value.(*cursor), nil
}

// cursor is the part of a table that has not been read.
type cursor struct{ table }

func (c *cursor) Columns() []string { return c.columns }

// Close returns the error of a table whose end was not reached, as drivers do.
func (c *cursor) Close() error { return c.err }

func (c *cursor) Next(values []driver.Value) error {
	if len(c.rows) > 0 {
		for i, value := range c.rows[0] {
			values[i] = value
		}
		c.rows = c.rows[1:]
		return nil
	}
	err := c.err
	c.err = nil
	if err == nil {
		return io.EOF
	}
	return err
}
