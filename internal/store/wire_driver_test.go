package store

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// values is a row of a result.
type values = []driver.Value

// reply is the result of a statement that matches a pattern.
type reply struct {
	pattern *regexp.Regexp
	columns []string // only if the names matter
	rows    []values
	changed int64
}

// returns makes the next query that matches a pattern return rows.
func returns(pattern string, rows ...values) reply {
	return reply{pattern: regexp.MustCompile("(?s)" + pattern), rows: rows, changed: 1}
}

// changes makes the next write that matches a pattern report a number of rows.
func changes(pattern string, n int64) reply {
	return reply{pattern: regexp.MustCompile("(?s)" + pattern), changed: n}
}

// wire is a driver that records what it receives. Unless a reply matches, a query returns no rows
// and a write changes one.
type wire struct {
	once     []reply // each is used for the first statement that it matches
	always   []reply
	texts    []string
	recorded strings.Builder
}

func (w *wire) receive(text string, args []driver.NamedValue) reply {
	w.texts = append(w.texts, text)
	fmt.Fprintf(&w.recorded, "«%s»\n", text)
	for _, arg := range args {
		fmt.Fprintf(&w.recorded, "  %d: %#v\n", arg.Ordinal, arg.Value)
	}
	matches := func(r reply) bool { return r.pattern.MatchString(text) }
	if i := slices.IndexFunc(w.once, matches); i >= 0 {
		r := w.once[i]
		w.once = slices.Delete(w.once, i, i+1)
		return r
	}
	if i := slices.IndexFunc(w.always, matches); i >= 0 {
		return w.always[i]
	}
	return reply{changed: 1}
}

// endless fails a call that the replies have sent into a loop.
func (w *wire) endless() error {
	if len(w.texts) > 100 {
		return errors.New("too many statements")
	}
	return nil
}

func (w *wire) note(event string) error {
	fmt.Fprintln(&w.recorded, event)
	return nil
}

func (w *wire) Connect(context.Context) (driver.Conn, error) { return w, nil }
func (w *wire) Driver() driver.Driver                        { return nil }
func (w *wire) Close() error                                 { return nil }
func (w *wire) Prepare(string) (driver.Stmt, error)          { return nil, driver.ErrSkip }
func (w *wire) CheckNamedValue(*driver.NamedValue) error     { return nil }
func (w *wire) Begin() (driver.Tx, error)                    { return w, w.note("BEGIN") }
func (w *wire) Commit() error                                { return w.note("COMMIT") }
func (w *wire) Rollback() error                              { return w.note("ROLLBACK") }

func (w *wire) BeginTx(_ context.Context, o driver.TxOptions) (driver.Tx, error) {
	return w, w.note(fmt.Sprint("BEGIN, isolation level ", o.Isolation))
}

func (w *wire) ExecContext(_ context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return w.receive(text, args), w.endless()
}

func (w *wire) QueryContext(_ context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	r := w.receive(text, args)
	return &r, w.endless()
}

func (r reply) LastInsertId() (int64, error) { return 1, nil }
func (r reply) RowsAffected() (int64, error) { return r.changed, nil }
func (r *reply) Close() error                { return nil }

func (r *reply) Columns() []string {
	if r.columns != nil {
		return r.columns
	}
	if len(r.rows) == 0 {
		return []string{"id"}
	}
	return slices.Repeat([]string{"id"}, len(r.rows[0]))
}

func (r *reply) Next(dest []driver.Value) error {
	if len(r.rows) == 0 {
		return io.EOF
	}
	for i, v := range r.rows[0] {
		if n, ok := v.(int); ok {
			v = int64(n)
		}
		dest[i] = v
	}
	r.rows = r.rows[1:]
	return nil
}
