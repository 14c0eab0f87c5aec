package changes

import (
	"slices"
	"strings"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/schema"
)

const errNotUnique = Refusal("several rows have the same primary key as the model declares it; " +
	"tag every column of the table's key with primaryKey" + orSkipHooks)

// lock locks the rows that match the statement, and returns their keys as sorted SQL literals. read
// is selectKeys or selectCurrentKeys.
func (s *statement) lock(read func(key clause.Expr) ([]string, error)) ([]string, error) {
	const changed = "changed"
	key := s.keyLiteral()
	for _, a := range s.set {
		if s.isKey(a) {
			key = clause.Expr{
				SQL:  "IF(?<=>( ?),?,'" + changed + "')", // GORM expands bytes after "("
				Vars: []any{s.column(a.Column.Name), a.Value, key},
			}
		}
	}
	keys, err := read(key)
	if err == nil && slices.Contains(keys, changed) {
		return nil, errNewKey
	}
	slices.Sort(keys)
	return slices.Compact(keys), err // a join can repeat a row
}

// selectKeys locks the rows that match, and returns the value of an expression for each. FOR UPDATE
// does not apply to subqueries, which read the transaction's snapshot.
func (s *statement) selectKeys(key clause.Expr) (keys []string, err error) {
	found, err := s.query(s.locking(s.build("SELECT ?", key)))
	if err != nil {
		return nil, err
	}
	for _, row := range found.rows {
		keys = append(keys, text(row[0]))
	}
	return keys, found.err
}

// selectCurrentKeys is like selectKeys, but its subqueries read and lock current rows. InnoDB does
// that in a SET statement, as it does in a write.
func (s *statement) selectCurrentKeys(key clause.Expr) ([]string, error) {
	q := s.locking(s.build("SET @outbox_sum=(SELECT SUM(?) FROM (SELECT ? outbox_key",
		listed(clause.Expr{SQL: "outbox_key"}), key))
	q.SQL.WriteString(") found)")
	l, err := s.execListing(q)
	return l.entries, err
}

// locking completes the beginning of a SELECT so that it locks the rows of the statement.
func (s *statement) locking(q *gorm.Statement) *gorm.Statement {
	clause.Expr{SQL: " FROM ? ", Vars: []any{s.source()}}.Build(q)
	q.Build("WHERE", "ORDER BY", "LIMIT")
	trimSemicolon(q)
	q.SQL.WriteString("\nFOR UPDATE") // a condition may end with a comment
	return q
}

// keyLiteral returns an expression whose value is the primary key of a row as an SQL literal, which
// has only numbers and hexadecimal strings. Unlike parameters, a statement can have any number of
// literals, and no Go type alters them on their way back to the server.
func (s *statement) keyLiteral() clause.Expr {
	var parts []string
	var columns []any
	for _, f := range s.stmt.Schema.PrimaryFields {
		part := `'_binary x''',HEX(CAST(? AS BINARY)),''''`
		if f.GORMDataType == schema.Int || f.GORMDataType == schema.Uint {
			part = "?+0"
		}
		parts = append(parts, part)
		columns = append(columns, s.column(f.DBName))
	}
	return clause.Expr{SQL: "CONCAT('('," + strings.Join(parts, ",',',") + ",')')", Vars: columns}
}

// withKeys returns the condition that a row has one of the keys from keyLiteral.
func (s *statement) withKeys(keys []string) clause.Expression {
	if len(keys) == 0 {
		return clause.Expr{SQL: "1=0"}
	}
	return clause.Expr{
		SQL:  "(?) IN (" + strings.Join(keys, ",") + ")",
		Vars: []any{s.list(s.stmt.Schema.PrimaryFieldDBNames)},
	}
}

// find returns the current version of n rows that the transaction has locked.
func (s *statement) find(where clause.Expression, n int) (*table, error) {
	if n == 0 {
		return &table{}, nil
	}
	found, err := s.load(where)
	switch {
	case err != nil:
		return nil, err
	case len(found.rows) > n:
		return nil, errNotUnique
	case len(found.rows) < n:
		return nil, errCount
	}
	return found, nil
}

// load returns the current version of the rows of the model's table that match a condition.
func (s *statement) load(where clause.Expression) (*table, error) {
	columns, err := s.readable()
	if err != nil {
		return nil, err
	}
	from := s.source()
	if s.joined() { // the rows may no longer have their partners
		from = clause.Table{Name: s.stmt.Schema.Table, Alias: s.alias()}
	}
	found, err := s.read("SELECT ? FROM ? WHERE ? FOR UPDATE", s.list(columns), from, where)
	if err != nil {
		s.columns.Delete(s.tableKey()) // a column may have been dropped
	}
	return found, err
}
