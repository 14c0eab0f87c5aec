package outbox

import (
	"log/slog"
	"strings"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// checkHandle refuses a handle that does not lead to the database which its caller means.
func (p Plugin) checkHandle(db *gorm.DB) error {
	switch {
	case db == nil || db.Config == nil:
		return check.Because(ErrNotInstalled, "plugin %s: the handle is nil", p.Name())
	case dbconn.NamesResolver(db):
		return check.Invalid("plugin %s: the handle has dbresolver.Use, which does not apply to "+
			"the outbox; pass the handle from gorm.Open on the database that has it", p.Name())
	}
	return nil
}

// checkTable refuses the default table if the application keeps its own tables apart from it. The
// outbox may then be that of another application or environment.
func (in *installation) checkTable(db *gorm.DB) error {
	if prefix := tablePrefix(db); in.defaultTable && prefix != "" {
		return check.Invalid("plugin %s: %s", in.plugin.Name(),
			in.store.WhichTable("GORM's TablePrefix does not apply to the outbox", prefix))
	}
	return in.checkDatabase(db, store.BeforeMigration, slog.Default())
}

// checkDatabase logs what would hinder deliveries, and returns an error for the gravest finding
// that rules them out. A process may start while the database is down, so no answer is no error.
func (in *installation) checkDatabase(db *gorm.DB, at store.Moment, log *slog.Logger) error {
	findings, _ := in.store.Check(contextOf(db), db, at)
	var gravest store.Finding
	for _, f := range findings {
		if f.Kind == store.Obstacle {
			log.Warn("outbox: database misconfigured", "table", in.plugin.Table, "reason", f.Text)
		} else if f.Kind > gravest.Kind {
			gravest = f
		}
	}
	switch gravest.Kind {
	case store.Incomplete:
		return check.Because(ErrNotInstalled, "table %s %s", in.plugin.Table, gravest.Text)
	case store.Unsuitable:
		return check.Invalid("plugin %s: %s", in.plugin.Name(), gravest.Text)
	}
	return nil
}

// tablePrefix returns what the naming strategy puts before the name of a table. Asking for a name
// also works if the application has wrapped GORM's strategy in its own.
func tablePrefix(db *gorm.DB) string {
	const model = "zq" // no strategy has a rule for this name
	if db.NamingStrategy == nil {
		return ""
	}
	table := db.NamingStrategy.TableName(model)
	return table[:max(0, strings.LastIndex(table, model))]
}
