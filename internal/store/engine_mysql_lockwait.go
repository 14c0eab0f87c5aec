package store

import (
	"fmt"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// MySQL lets a statement wait for a table lock for a year, and does not notice that its client has
// given up. While a backup has locked the tables, every write that a processor repeats would leave
// a connection behind, until the server has none left. These writes therefore tell the server their
// deadline. MariaDB ends such a wait by itself.
const (
	// mysqlWaitLess and mysqlWaitAsBefore are appended to the SET statements before and after a
	// transaction. They shorten and restore the time that a statement waits for a table lock.
	mysqlWaitLess = `, @outbox_wait = @@lock_wait_timeout,
	SESSION lock_wait_timeout = CAST(least(@@lock_wait_timeout, %d) AS UNSIGNED)`
	mysqlWaitAsBefore = `, lock_wait_timeout = @outbox_wait`

	// mysqlWaitLessOnce is a hint that limits the wait for a table lock for a single statement,
	// outside the transactions of mysqlTransaction.
	mysqlWaitLessOnce = `/*+ SET_VAR(lock_wait_timeout=%d) */`

	// mysqlShortestWait is that hint for a statement that is repeated in a transaction if it times
	// out. A hint cannot refer to the connection's own limit, so it has the lowest possible value.
	mysqlShortestWait = `/*+ SET_VAR(lock_wait_timeout=1) */ `
)

// untilDeadline makes a SELECT or an UPDATE stop waiting for a table lock after the deadline of its
// context, if the engine needs to be told so.
func (s *Store) untilDeadline(query *gorm.DB) *gorm.DB {
	left, ok := secondsLeft(query.Statement.Context)
	if _, needed := s.engine.(mysql); !needed || !ok {
		return query
	}
	return query.Clauses(optimizerHint{clause.Expr{SQL: fmt.Sprintf(mysqlWaitLessOnce, left)}})
}

// optimizerHint is a comment that follows the word SELECT or UPDATE.
type optimizerHint struct{ clause.Expr }

// ModifyStatement implements gorm.StatementModifier.
func (h optimizerHint) ModifyStatement(statement *gorm.Statement) {
	for _, name := range []string{"SELECT", "UPDATE"} {
		c := statement.Clauses[name]
		c.AfterNameExpression = h.Expr
		statement.Clauses[name] = c
	}
}
