package changes

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// upsert is an INSERT that returns its rows, prepared to tell the new ones from those that it has
// updated. GORM saves associations with upserts.
type upsert struct {
	stmt  *gorm.Statement
	marks []string // expressions to return; the first is 1 for a new row
	// created returns the keys of the new rows, on a server that cannot mark them.
	created func() (map[string]bool, error)
}

func (s *statement) onConflict() clause.OnConflict {
	on, _ := s.stmt.Clauses["ON CONFLICT"].Expression.(clause.OnConflict)
	return on
}

// upsertSet returns what an upsert sets in an existing row, without key columns that it sets to
// themselves. That is how GORM writes DO NOTHING for MySQL.
func (s *statement) upsertSet() clause.Set {
	on := s.onConflict()
	if on.DoNothing && !s.mysql() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(on.DoUpdates), func(a clause.Assignment) bool {
		from, _ := a.Value.(clause.Column)
		target := slices.Contains(on.Columns, a.Column) && s.isKey(a)
		return from == a.Column || from.Name == a.Column.Name && target
	})
}

// isKey reports whether an assignment is to a column of the primary key.
func (s *statement) isKey(a clause.Assignment) bool {
	return slices.Contains(s.stmt.Schema.PrimaryFieldDBNames, a.Column.Name)
}

// inserted returns what an INSERT puts into some columns, for each row. It is nil for a row that
// leaves one of them to the server.
func (s *statement) inserted(columns []string) [][]any {
	values, _ := s.stmt.Clauses["VALUES"].Expression.(clause.Values)
	all := make([][]any, len(values.Values))
	for i, row := range values.Values {
		for _, name := range columns {
			at := slices.Index(values.Columns, clause.Column{Name: name})
			generated := s.db.DefaultValueOf(s.stmt.Schema.FieldsByDBName[name])
			if at < 0 || row[at] == nil || reflect.DeepEqual(row[at], generated) {
				all[i] = nil
				break
			}
			all[i] = append(all[i], row[at])
		}
	}
	return all
}

// prepareUpsert makes the statement mark each existing row until the row is returned. PostgreSQL
// has transaction settings for this. MariaDB has session variables, so its mark contains the time.
func (s *statement) prepareUpsert() (up upsert, err error) {
	on := s.onConflict()
	switch {
	case len(on.DoUpdates) == 0 || on.DoNothing && !s.mysql(): // only new rows are returned
		return upsert{stmt: s.stmt}, nil
	case s.db.Name() == "sqlite":
		return s.compareKeys()
	case s.mysql():
		const now = "FLOOR(UNIX_TIMESTAMP(NOW(6))*1000000)" // the same for the whole statement
		on.DoUpdates = s.marked(on.DoUpdates, clause.Expr{SQL: "@outbox:=" + now})
		up.marks = []string{ // the first mention makes the variable known in a new session
			"IF(0,@outbox:=0,COALESCE(@outbox<>" + now + ",1))", "@outbox:=0",
		}
	default:
		mark := []clause.Expression{clause.Expr{SQL: "set_config('outbox.row','old',true)='old'"}}
		if len(on.Where.Exprs) > 0 { // unlike AND, CASE has an order
			mark = []clause.Expression{
				clause.Expr{SQL: "CASE WHEN ? THEN ? END", Vars: []any{grouped(on.Where), mark[0]}},
			}
		}
		on.Where.Exprs = mark
		up.marks = []string{
			"(COALESCE(current_setting('outbox.row',true),'')<>'old')::int",
			"set_config('outbox.row','',true)",
		}
	}
	up.stmt, err = s.with(on)
	return up, err
}

// explain adds the way out to the error with which Citus refuses the marks.
func (up upsert) explain(err error) error {
	var server interface{ SQLState() string }
	if len(up.marks) == 0 || !errors.As(err, &server) || server.SQLState() != "0A000" ||
		!strings.Contains(err.Error(), "IMMUTABLE") {
		return err
	}
	return fmt.Errorf("outbox: Citus does not support upserts of models that declare messages, "+
		"which GORM also uses for Save and associations; create and update the rows in separate "+
		"statements, or replace OutboxMessages with calls to Enqueue: %w", err)
}

// compareKeys prepares an upsert of SQLite, which has no variables. It has one writer at a time,
// so the new rows are those that a query finds after the statement and not before.
func (s *statement) compareKeys() (up upsert, err error) {
	names := s.stmt.Schema.PrimaryFieldDBNames
	if len(names) == 0 {
		return up, errNoKey
	}
	if slices.ContainsFunc(s.set, s.isKey) {
		return up, errNewKey
	}
	// Take the write lock first. A transaction that has read cannot wait for it.
	key := s.column(names[0])
	if _, err := s.exec(s.build("UPDATE ? SET ?=? WHERE 0", s.source(), key, key)); err != nil {
		return up, err
	}
	given := s.inserted(names)
	var last any // rows with a generated key come after this one
	if slices.ContainsFunc(given, func(key []any) bool { return key == nil }) {
		found, err := s.read("SELECT coalesce(max(rowid),0) FROM ?", s.source())
		if err != nil {
			return up, err
		}
		last = found.rows[0][0]
	}
	given = slices.DeleteFunc(given, func(key []any) bool { return key == nil })
	before, err := s.findKeys(given, last)
	return upsert{stmt: s.stmt, created: func() (map[string]bool, error) {
		after, err := s.findKeys(given, last)
		for key := range before {
			delete(after, key)
		}
		return after, err
	}}, err
}

// findKeys returns which of some keys exist, and the keys of the rows after a rowid, if any.
func (s *statement) findKeys(keys [][]any, after any) (map[string]bool, error) {
	names := s.stmt.Schema.PrimaryFieldDBNames
	where := clause.Expr{SQL: "0"}
	for _, key := range keys {
		where.Vars = append(where.Vars, key)
	}
	if len(keys) > 0 {
		rows := clause.Expr{SQL: "?" + strings.Repeat(",?", len(keys)-1), Vars: where.Vars}
		where = clause.Expr{
			SQL: "(?) IN (SELECT * FROM (VALUES ?))", Vars: []any{s.list(names), rows},
		}
	}
	if after != nil {
		where = clause.Expr{SQL: "? OR rowid>?", Vars: []any{where, after}}
	}
	found, err := s.read("SELECT ? FROM ? WHERE ?", s.list(names), s.source(), where)
	if err != nil {
		return nil, err
	}
	rows, err := s.decode(found)
	existing := make(map[string]bool, len(rows))
	for _, row := range rows {
		existing[row.key] = true
	}
	return existing, err
}

// noteInserted notes the rows that an INSERT has returned.
func (s *statement) noteInserted(up upsert, found, marks *table) error {
	rows, err := s.decode(found)
	var created map[string]bool
	if err == nil && up.created != nil {
		created, err = up.created()
	}
	if err != nil {
		return err
	}
	on := s.onConflict()
	all := len(rows) >= len(s.inserted(nil))
	if !all && !on.DoNothing && len(on.Where.Exprs) == 0 && !s.modified("IGNORE") {
		return errCount
	}
	for i, row := range rows {
		model := s.passed[row.key]
		if all && i < len(s.models) { // the server may have generated the key
			model = s.models[i]
		}
		op := Create
		marked := len(up.marks) > 0 && text(marks.rows[i][0]) != "1"
		if marked || created != nil && !created[row.key] {
			op = Update
		}
		delete(created, row.key) // a later row of the statement may update it
		if op == Update && len(s.set) == 0 {
			continue
		}
		s.addRow(row, model, op)
	}
	return nil
}

// text returns a string or a number of a driver as a string.
func text(value any) string {
	if b, ok := value.([]byte); ok {
		return string(b)
	}
	return fmt.Sprint(value)
}
