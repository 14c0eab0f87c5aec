package store

import (
	"context"
	"database/sql"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// A concurrent build runs outside a transaction, so only a setting of the whole session can change
// its timeouts. Behind a pooler, such a setting would stay in a session of the application. It is
// therefore made only when the build needs it, and only on a direct connection.

// queryCancelled is PostgreSQL's SQLSTATE for a statement that was cancelled or took too long.
const queryCancelled = "57014"

const (
	selectTimeouts = `SELECT pg_backend_pid(),
	CAST(1000 * extract(epoch FROM CAST(current_setting('statement_timeout') AS interval)) AS bigint),
	CAST(1000 * extract(epoch FROM CAST(current_setting('lock_timeout') AS interval)) AS bigint)`

	updateTimeouts = `
SELECT set_config('statement_timeout', $1, false), set_config('lock_timeout', $2, false)`
)

// timeouts are those of a session, in milliseconds. Zero means none.
type timeouts struct{ statement, lock int64 }

func (t timeouts) set(ctx context.Context, conn gorm.ConnPool) error {
	_, err := conn.ExecContext(ctx, updateTimeouts,
		strconv.FormatInt(t.statement, 10), strconv.FormatInt(t.lock, 10))
	return err
}

// buildSession is the session in which an index is built.
type buildSession struct {
	timeouts      // during the build
	direct   bool // no pooler shares the session with other clients
	guards   bool // the lock timeout is ours, and stands in for a watcher
	restore  func()
}

// setTimeouts prepares a session for a build. It turns off the application's timeouts if one of
// them has ended an earlier build. If nobody watches the build, it lets the server limit the
// waiting instead.
func (b *builder) setTimeouts(
	ctx context.Context, conn gorm.ConnPool, watched bool,
) (buildSession, error) {
	var pid uint32
	var own timeouts
	err := conn.QueryRowContext(ctx, selectTimeouts).Scan(&pid, &own.statement, &own.lock)
	session := buildSession{timeouts: own, restore: func() {}}
	if pinned, ok := conn.(*sql.Conn); ok && err == nil {
		session.direct = dbconn.AnnouncedPID(pinned) == pid
	}
	if !session.direct {
		return session, err
	}
	if b.lift {
		session.timeouts = timeouts{}
	}
	limit := b.wait.limit.Milliseconds()
	if !watched && limit > 0 && (session.lock == 0 || session.lock > limit) {
		session.lock, session.guards = limit, true
	}
	if session.timeouts == own {
		return session, nil
	}
	// If this fails, the connection is broken, and the pool discards it.
	session.restore = func() { _ = own.set(context.WithoutCancel(ctx), conn) }
	return session, session.timeouts.set(ctx, conn)
}

// ended reports whether one of the timeouts has ended a build that took this long. A build that was
// cancelled sooner is the work of an operator.
func (t timeouts) ended(err error, took time.Duration) bool {
	switch dbconn.SQLState(err) {
	case lockTimeout:
		return t.lock > 0
	case queryCancelled:
		return t.statement > 0 && took.Milliseconds() >= t.statement
	}
	return false
}
