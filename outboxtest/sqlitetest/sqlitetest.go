// Package sqlitetest opens an in-memory database for unit tests:
//
//	db := sqlitetest.Open(t, outbox.Plugin{})
//
// It is separate from outboxtest because of its SQLite driver, github.com/glebarez/sqlite. The
// driver needs no C compiler, but adds about 130 MB to a vendor directory. It registers itself as
// "sqlite". A test binary with another driver of that name, such as github.com/libtnb/sqlite or
// modernc.org/sqlite, panics at startup ("sql: Register called twice for driver sqlite"). In that
// case do not import this package. Open an in-memory database with your own driver and a DSN such
// as file:/NAME?vfs=memdb&_pragma=busy_timeout(10000)&_txlock=immediate. Use a different name for
// each test.
package sqlitetest

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

var opened atomic.Int64

// Open returns an empty in-memory SQLite database with the plugins installed, or outbox.Plugin{} if
// none are given. It creates their tables even with SkipMigrate, so a test can pass the plugin that
// runs in production. The database is deleted when the test ends.
//
// To test code that calls db.Use itself, use [OpenEmpty]. On a database from Open, that call would
// return gorm.ErrRegistered ("registered").
func Open(t testing.TB, plugins ...outbox.Plugin) *gorm.DB {
	t.Helper()
	db := OpenEmpty(t)
	if len(plugins) == 0 {
		plugins = []outbox.Plugin{{}}
	}
	for _, p := range plugins {
		p.SkipMigrate = false
		require.NoError(t, db.Use(p))
	}
	return db
}

// OpenEmpty returns an empty in-memory SQLite database without an outbox. The database is deleted
// when the test ends.
func OpenEmpty(t testing.TB) *gorm.DB {
	t.Helper()
	dsn := fmt.Sprintf(
		"file:/outboxtest-%d?vfs=memdb&_pragma=busy_timeout(10000)&_txlock=immediate",
		opened.Add(1),
	)
	db, err := gorm.Open(sqlite.Open(dsn), &gorm.Config{Logger: logger.Discard})
	require.NoError(t, err)
	pool, err := db.DB()
	require.NoError(t, err)
	// SQLite deletes the database when its last connection closes.
	pool.SetMaxIdleConns(4)
	pool.SetConnMaxLifetime(0)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	return db
}
