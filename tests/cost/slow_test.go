package cost

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// rowTime is how long a slow database takes to read a row, in virtual time. The large database
// then takes as long as one with some fifty million records.
const rowTime = 2 * time.Millisecond

// slowness makes each query take as long as the rows that it has read. That shows how much a call
// reads if it limits its time instead of its rows.
type slowness struct {
	rowsRead string // see engine
	on       atomic.Bool
	seen     atomic.Int64 // the last result of rowsRead
	read     atomic.Int64 // without the rows that a query would have read after its context ended
}

// start makes the database slow. total is the result of rowsRead.
func (s *slowness) start(total int) {
	s.seen.Store(int64(total))
	s.read.Store(0)
	s.on.Store(true)
}

func (s *slowness) stop() { s.on.Store(false) }

// wait waits for the rows that were read since the last call.
func (s *slowness) wait(ctx context.Context, c conn) error {
	if !s.on.Load() {
		return nil
	}
	rows, err := c.QueryContext(context.Background(), s.rowsRead, nil)
	if err != nil {
		return err
	}
	total := []driver.Value{nil}
	if err := errors.Join(rows.Next(total), rows.Close()); err != nil {
		return err
	}
	began := time.Now()
	select {
	case <-time.After(time.Duration(total[0].(int64)-s.seen.Swap(total[0].(int64))) * rowTime):
	case <-ctx.Done():
	}
	if s.on.Load() {
		s.read.Add(int64(time.Since(began) / rowTime))
	}
	return ctx.Err()
}

// conn is a connection of either driver.
type conn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
}

type slowConnector struct {
	driver.Connector
	slow *slowness
}

func (s slowConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := s.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return slowConn{c.(conn), s.slow}, nil
}

type slowConn struct {
	conn
	slow *slowness
}

// QueryContext reads all rows at once, so that it can wait before it returns them.
func (c slowConn) QueryContext(
	ctx context.Context, query string, args []driver.NamedValue,
) (driver.Rows, error) {
	rows, err := c.conn.QueryContext(ctx, query, args)
	if err != nil {
		return nil, err
	}
	all := &bufferedRows{columns: rows.Columns()}
	for err == nil {
		row := make([]driver.Value, len(all.columns))
		if err = rows.Next(row); err == nil {
			all.add(row)
		}
	}
	if closeErr := rows.Close(); err != io.EOF || closeErr != nil {
		return nil, errors.Join(err, closeErr)
	}
	return all, c.slow.wait(ctx, c.conn)
}

type bufferedRows struct {
	columns []string
	rows    [][]driver.Value
}

func (b *bufferedRows) add(row []driver.Value) {
	for i, value := range row {
		if bytes, ok := value.([]byte); ok { // the driver reuses them
			row[i] = append([]byte{}, bytes...)
		}
	}
	b.rows = append(b.rows, row)
}

func (b *bufferedRows) Columns() []string { return b.columns }

func (b *bufferedRows) Close() error { return nil }

func (b *bufferedRows) Next(row []driver.Value) error {
	if len(b.rows) == 0 {
		return io.EOF
	}
	copy(row, b.rows[0])
	b.rows = b.rows[1:]
	return nil
}
