package changes

import "reflect"

const errSharded = Refusal("gorm.io/sharding cannot route the SQL that finds the rows of this " +
	"statement; use Create without OnConflict, or update or delete one model with its key" +
	orSkipHooks)

// sharded reports whether gorm.io/sharding routes the statement. That plugin parses the SQL, and
// sends what it does not understand to the table without a suffix.
func (s *statement) sharded() bool {
	plugin := reflect.Indirect(reflect.ValueOf(s.db.Plugins["gorm:sharding"]))
	if plugin.Kind() != reflect.Struct {
		return false
	}
	if _, ignored := s.db.Get("sharding_ignore"); ignored {
		return false
	}
	// The plugin does not export its tables. If a later version keeps them elsewhere, any table may
	// be one of them.
	tables, name := plugin.FieldByName("configs"), reflect.ValueOf(s.stmt.Table)
	if tables.Kind() != reflect.Map || tables.Type().Key() != name.Type() {
		return true
	}
	return tables.MapIndex(name).IsValid()
}
