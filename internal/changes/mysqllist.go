package changes

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// A statement of MySQL cannot return the rows that it writes, but it can list them in session
// variables.

// listed returns an expression that appends an entry to the list. Appending copies the variable, so
// entries are collected in a short one first.
func listed(entry clause.Expr) clause.Expr {
	return clause.Expr{
		SQL: "IF(LENGTH(@outbox_tail:=CONCAT(@outbox_tail,?,';'))<8192,0," +
			"LENGTH(@outbox_list:=CONCAT(@outbox_list,@outbox_tail))+LENGTH(@outbox_tail:=''))",
		Vars: []any{entry},
	}
}

// marked adds an assignment that changes nothing, and evaluates mark for each existing row. It must
// come last: MariaDB loses GORM's value for a text column that the mark has assigned before.
func (s *statement) marked(set clause.Set, mark clause.Expr) clause.Set {
	column := clause.Column{Name: slices.Concat(
		s.stmt.Schema.PrimaryFieldDBNames, s.stmt.Schema.DBNames,
	)[0]}
	same := clause.Expr{SQL: "IF(LENGTH(?),?,?)", Vars: []any{mark, column, column}}
	return append(slices.Clip(set), clause.Assignment{Column: column, Value: same})
}

// listing is a statement's result, together with the rows that the statement has noted in a session
// variable.
type listing struct {
	sql.Result
	entries []string
	step    int64 // between generated ids; reading it with the list saves a query
}

// execListing runs a statement that uses listed, and reads the list.
func (s *statement) execListing(q *gorm.Statement) (l listing, err error) {
	const reset = "SET @outbox_list='',@outbox_tail='',@outbox_row=0" // see search for the row
	if _, err := s.exec(s.build(reset)); err != nil {
		return l, err
	}
	if l.Result, err = s.exec(q); err != nil {
		return l, explainAssignment(err)
	}
	var list, tail string // NULL, which is an error, if the list has exceeded max_allowed_packet
	const read = "SELECT @outbox_list,@outbox_tail,@@auto_increment_increment"
	err = s.QueryRowContext(s.stmt.Context, read).Scan(&list, &tail, &l.step)
	l.entries = strings.FieldsFunc(list+tail, func(r rune) bool { return r == ';' })
	return l, err
}

// explainAssignment adds the way out to the error with which Vitess refuses the assignments of
// listed.
func explainAssignment(err error) error {
	if !strings.Contains(err.Error(), "VT12001: unsupported: Assignment expression") {
		return err
	}
	return fmt.Errorf("outbox: for models that declare messages, Vitess supports neither upserts, "+
		"which GORM also uses for Save and associations, nor writes whose condition has a "+
		"subquery or can change; create the rows and update them by key in separate statements, "+
		"or replace OutboxMessages with calls to Enqueue: %w", err)
}
