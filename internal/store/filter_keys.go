package store

import (
	"database/sql"
	"fmt"
	"strings"
	"unicode/utf8"

	"gorm.io/gorm"
)

// keyOrCopy selects the records whose column has a key, or a key that a route has derived from it.
// The derived keys are one range of an index. Other keys can lie in that range, so the engine's
// term also checks their form.
//
// The term's parameters are the key, the prefix of the derived keys, their length, and the prefix
// followed by a hash of only f, of only 9, and of only a.
func (s *Store) keyOrCopy(column, key string) condition {
	prefix, digits := s.options.CopyKeys(key)
	padded := func(digit string) string { return prefix + strings.Repeat(digit, digits) }
	length := utf8.RuneCountInString(prefix) + digits
	term, args := numberedParams(
		strings.ReplaceAll(s.sql[keyOrCopyTerm], "@key", column),
		[]any{key, prefix, length, padded("f"), padded("9"), padded("a")},
	)
	return condition{term, args}
}

const (
	// PostgreSQL compares keys in the collation of the database. Most collations sort f last of the
	// hexadecimal digits, but some sort digits after letters, and Danish sorts aa after z.
	postgresKeyOrCopy = `(@key = ?1 OR @key > ?2
	AND @key <= greatest(CAST(?4 AS text), CAST(?5 AS text), CAST(?6 AS text))
	AND char_length(@key) = ?3 AND rtrim(@key, '0123456789abcdef') = ?2)`

	// SQLite prefers another index to two ranges, so this has one that covers both.
	sqliteKeyOrCopy = `(@key BETWEEN min(?1, ?2) AND max(?1, ?4)
	AND (@key = ?1 OR length(@key) = ?3 AND rtrim(@key, '0123456789abcdef') = ?2))`

	mysqlKeyOrCopy = `(@key = ?1 OR @key > ?2 AND @key <= ?4
	AND char_length(@key) = ?3 AND substring(@key, char_length(?2) + 1) NOT REGEXP '[^0-9a-f]')`
)

// anyTenantWith lets a search for an idempotency key without a tenant use the index of keys, which
// begins with the tenant. MySQL searches a range of it only for constant tenants, so they are
// looked up first, once for all statements that use the condition.
func (s *Store) anyTenantWith(key string) condition {
	if s.sql[keyTenantsSQL] == "" {
		return condition{s.sql[anyTenantTerm], nil}
	}
	var found condition
	return condition{args: []any{lookup(func(db *gorm.DB) (_ condition, err error) {
		if found.sql == "" {
			found, err = s.tenantsWith(db, key)
		}
		return found, err
	})}}
}

// tenantsWith selects the tenants that may have an idempotency key or one of its copies, or all
// tenants if they are too many for a list.
func (s *Store) tenantsWith(db *gorm.DB, key string) (condition, error) {
	prefix, digits := s.options.CopyKeys(key)
	last := prefix + strings.Repeat("f", digits)
	var tenants []string
	err := collect(db, func(rows *sql.Rows) error {
		var tenant, first string
		err := rows.Scan(&tenant, &first)
		tenants = append(tenants, tenant)
		return err
	}, s.sql[keyTenantsSQL],
		mysqlLiteral(key), mysqlLiteral(prefix), mysqlLiteral(last), DefaultChunk)
	switch {
	case err != nil:
		return condition{}, err
	case len(tenants) == DefaultChunk:
		return condition{"idempotency_key IS NOT NULL", nil}, nil
	}
	return condition{s.engine.quote(s.options.TenantName) + " IN ?", []any{tenants}}, nil
}

// mysqlKeyTenants makes a few index lookups for each tenant. MySQL does so only for a query with
// min whose conditions are all ranges between literals.
const mysqlKeyTenants = `
WITH t AS (
	SELECT {tenant}, min(idempotency_key) AS first_key FROM {table}
	WHERE idempotency_key = ? OR idempotency_key BETWEEN ? AND ? GROUP BY {tenant}
)
SELECT * FROM t LIMIT ?`

// mysqlLiteral returns a string as part of a statement's text. It is in hexadecimal, so no value
// can change the statement.
func mysqlLiteral(value string) any { return gorm.Expr(fmt.Sprintf("_utf8mb4 x'%x'", value)) }
