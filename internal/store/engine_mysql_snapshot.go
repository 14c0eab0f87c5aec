package store

import (
	"strings"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// With innodb_snapshot_isolation, MariaDB rolls a transaction back (error 1020) if it locks a row
// that has changed since its first read. Workers change records all the time, so every statement
// that locks existing rows in the caller's transaction begins with mariaDBCurrent. These statements
// repeat their conditions, so they are correct for the current version of a row.
const (
	mariaDBCurrent = mariaDBByDefault + ` SET STATEMENT innodb_snapshot_isolation=OFF FOR */`

	// The setting is on by default since 11.6.2. Other servers ignore the comment.
	mariaDBByDefault = `/*M!110602`
)

// overrideSnapshots makes mariaDBCurrent apply to an older server on which the setting is on.
func (s *Store) overrideSnapshots() {
	for q, statement := range s.sql {
		s.sql[q] = strings.ReplaceAll(statement, mariaDBByDefault, `/*M!100600`)
	}
}

// beyondSnapshot lets a locking SELECT or an UPDATE meet rows that have changed since the
// transaction began, if the engine needs to be told so.
func (s *Store) beyondSnapshot(query *gorm.DB) *gorm.DB {
	if s.sql[currentPrefix] == "" {
		return query
	}
	return query.Clauses(statementPrefix{clause.Expr{SQL: s.sql[currentPrefix]}})
}

// statementPrefix is SQL that comes before a SELECT or an UPDATE.
type statementPrefix struct{ clause.Expr }

// ModifyStatement implements gorm.StatementModifier.
func (p statementPrefix) ModifyStatement(statement *gorm.Statement) {
	for _, name := range []string{"SELECT", "UPDATE"} {
		c := statement.Clauses[name]
		c.BeforeExpression = p.Expr
		statement.Clauses[name] = c
	}
}
