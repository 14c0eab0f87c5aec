package store

import (
	"database/sql"
	"strings"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// outsideTransaction fails in a transaction. Otherwise it does nothing, because SQLite ignores this
// setting for the temporary schema. Unlike BEGIN and ROLLBACK, it cannot be interrupted halfway.
const outsideTransaction = "PRAGMA temp.synchronous = OFF;"

// queryCommitted is like query, but fails if the connection can see rows of a failed commit. The
// check is part of the query's text, so that it runs on the same connection behind any wrapper or
// resolver. It leaves the transaction open, because a rollback would undo what the application has
// written on the connection since, and may still be reading.
func (b bound) queryCommitted(db *gorm.DB, scan func(*sql.Rows) error) error {
	if !dbconn.KeepsFailedCommits(db) {
		return b.query(db, scan)
	}
	err := collect(db, scan, outsideTransaction+"?", b)
	if err != nil && strings.Contains(err.Error(), "may not be changed inside a transaction") {
		return dbconn.ErrFailedCommit
	}
	return err
}
