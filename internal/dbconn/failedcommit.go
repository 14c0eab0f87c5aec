package dbconn

import (
	"errors"
	"reflect"

	"gorm.io/gorm"
)

// ErrFailedCommit means that a statement has met a transaction that the driver has left open.
var ErrFailedCommit = errors.New("a connection in the SQLite pool is still in a transaction, as " +
	"after a failed commit, so writes on it are not saved; restart the process")

// KeepsFailedCommits reports whether the next statement of db may run in a transaction whose commit
// has failed. Before 1.12.0, the pure Go driver for SQLite returns such a connection to the pool as
// it is.
//
// The dialector and the driver may each be wrapped, or be used without the other. A wrapper of the
// dialector still returns its migrator.
func KeepsFailedCommits(db *gorm.DB) bool {
	if db.Name() != "sqlite" || InTransaction(db.Statement.ConnPool) {
		return false
	}
	if packageOf(db.Dialector.Migrator(db)) == "github.com/glebarez/sqlite" {
		return true
	}
	pool, err := db.DB()
	return err == nil && packageOf(pool.Driver()) == "github.com/glebarez/go-sqlite"
}

// packageOf returns the import path of the type of a value, or of the type to which it points.
func packageOf(value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if !v.IsValid() {
		return ""
	}
	return v.Type().PkgPath()
}
