package outbox

import (
	"strings"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/dbconn"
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
	if !in.defaultTable {
		return nil
	}
	if prefix := tablePrefix(db); prefix != "" {
		return errWhichTable("GORM's TablePrefix does not apply to the outbox", prefix)
	}
	answered, err := in.checkSearchPath(db)
	in.unchecked = !answered
	return err
}

// checkSearchPath is the part of checkTable that asks the database. A process may start while that
// is down, so the lack of an answer is no error.
func (in *installation) checkSearchPath(db *gorm.DB) (answered bool, err error) {
	schema, err := in.store.SchemaInFront(contextOf(db), db)
	if err != nil || schema == "" {
		return err == nil, nil
	}
	return true, errWhichTable("the search_path finds the outbox in a later schema", schema+".")
}

// errWhichTable offers the existing table first, because the other choice strands its messages.
func errWhichTable(cause, prefix string) error {
	return check.Invalid("plugin outbox: %s, so it may belong to another application; set Table "+
		"to %q to keep using it with its messages and keys, or to %q to begin an empty one",
		cause, DefaultTable, prefix+DefaultTable)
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
