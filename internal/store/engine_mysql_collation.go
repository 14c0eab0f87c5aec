package store

import (
	"fmt"
	"slices"
	"strings"

	"gorm.io/gorm"
)

// mysqlConverted shows the columns for keys that do not compare by their bytes.
const mysqlConverted = `SHOW FULL COLUMNS FROM {table}
WHERE Field IN ('idempotency_key', 'ordering_key') AND Collation NOT LIKE '%bin'`

// mysqlOthersConverted returns the tables with such columns. Unlike SHOW, it does not fail for a
// table that is missing or on which the role has no privilege.
const mysqlOthersConverted = `SELECT DISTINCT table_name FROM information_schema.columns
WHERE table_schema = ? AND table_name IN ? AND column_name IN ? AND collation_name NOT LIKE '%bin'`

const mysqlConvertBack = "ALTER TABLE %s CONVERT TO CHARACTER SET utf8mb4 " +
	"COLLATE utf8mb4_0900_bin (on MariaDB, utf8mb4_nopad_bin)"

// collationObstacles describes the tables that a script has converted to another collation.
func (s *Store) collationObstacles(db *gorm.DB) ([]string, error) {
	converted, err := show(db, s.names().Replace(mysqlConverted), "Field")
	if err != nil {
		return nil, err
	}
	if len(converted) > 0 {
		return []string{fmt.Sprintf("the table has lost its binary collation, so keys that differ "+
			"only in case count as one; for it and the outbox's other tables, run: "+
			mysqlConvertBack, s.options.Table)}, nil
	}
	others, err := s.othersConverted(db)
	if err != nil || len(others) == 0 {
		return nil, err
	}
	slices.Sort(others)
	return []string{fmt.Sprintf("the collation of %s is not binary, so topics, tenants or "+
		"message IDs that differ only in case count as one; for each such table, run: "+
		mysqlConvertBack, strings.Join(others, ", "), others[0])}, nil
}

// othersConverted returns the converted tables other than that of the records.
func (s *Store) othersConverted(db *gorm.DB) ([]string, error) {
	var tables, columns []string
	for _, t := range slices.DeleteFunc(s.tables(), table.hasRecords) {
		_, name := split(t.name)
		tables = append(tables, name)
		for _, c := range t.columns {
			if c.typ == "text" {
				columns = append(columns, c.name)
			}
		}
	}
	schema, _ := s.split()
	if schema == "" {
		return collectTexts(db, mysqlOthersConverted, gorm.Expr("database()"), tables, columns)
	}
	found, err := collectTexts(db, mysqlOthersConverted, schema, tables, columns)
	for i, name := range found {
		found[i] = schema + "." + name
	}
	return found, err
}
