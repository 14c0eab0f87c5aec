package mix

import (
	"sync/atomic"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"gorm.io/gorm"
)

// openDatabase connects from inside the bubble and creates the tables.
func openDatabase(t *testing.T, c config, dsn string) *virtual.Database {
	db := virtual.Open(t, c.Engine, dsn, outbox.Plugin{Fair: c.Fair})
	handle, _ := c.connect(db)
	rig.Exec(t, handle, "CREATE TABLE deaths (id bigint, at bigint)")
	db.Slow = c.SlowTable
	if tracing {
		db.Trace = func(format string, args ...any) { trace(t, format, args...) }
	}
	return db
}

// connect returns the handle of one process, and the switch that kills it.
func (c config) connect(db *virtual.Database) (*gorm.DB, *atomic.Bool) {
	plugin := outbox.Plugin{Fair: c.Fair, DeleteSent: c.DeleteSent}
	if c.Route {
		plugin.Route = route
	}
	return db.Connect(plugin)
}
