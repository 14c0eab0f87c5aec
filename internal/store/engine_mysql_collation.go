package store

import (
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"gorm.io/gorm"
)

// showKeyColumns returns the columns for keys, with their collations.
var showKeyColumns = define[none]("showKeyColumns", texts{
	mysql: `SHOW FULL COLUMNS FROM {table}
WHERE Field IN ('idempotency_key', 'ordering_key')`,
})

type collationParams struct {
	Database        any
	Tables, Columns []string
}

// selectCollations returns each table with each collation that its columns have. Unlike SHOW, it
// does not fail for a table that is missing or on which the role has no privilege.
var selectCollations = define[collationParams]("selectCollations", texts{
	mysql: `SELECT DISTINCT table_name, collation_name
FROM information_schema.columns
WHERE table_schema = @database AND table_name IN @tables AND column_name IN @columns AND collation_name IS NOT NULL`,
})

const mysqlConvertBack = "ALTER TABLE %s CONVERT TO CHARACTER SET utf8mb4 " +
	"COLLATE utf8mb4_0900_bin (on MariaDB, utf8mb4_nopad_bin)"

// collations maps the names of tables to the collations of their columns.
type collations map[string][]string

// tablesWith returns the sorted names of the tables in which a collation matches.
func (c collations) tablesWith(match func(collation string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(table string) bool {
		return !slices.ContainsFunc(c[table], match)
	})
}

// collationObstacles describes the tables that a script has converted to another collation.
func (s *Store) collationObstacles(db *gorm.DB) ([]string, error) {
	own, err := show(db, showKeyColumns.text(s), "Collation")
	if err != nil {
		return nil, err
	}
	found, err := s.otherCollations(db)
	found[s.options.Table] = slices.Collect(maps.Keys(own))
	return describeCollations(found, s.options.Table), err
}

// describeCollations returns the most serious problem of the collations, if they have one. records
// is the name of the table of the records.
func describeCollations(found collations, records string) []string {
	converted := found.tablesWith(func(c string) bool { return !strings.HasSuffix(c, "bin") })
	if slices.Contains(converted, records) {
		return []string{fmt.Sprintf("the table has lost its binary collation, so keys that differ "+
			"only in case count as one; for it and the outbox's other tables, run: "+
			mysqlConvertBack, records)}
	}
	if len(converted) > 0 {
		return []string{fmt.Sprintf("the collation of %s is not binary, so topics, tenants or "+
			"message IDs that differ only in case count as one; for each such table, run: "+
			mysqlConvertBack, strings.Join(converted, ", "), converted[0])}
	}
	original := func(c string) bool { return c == "utf8mb4_0900_bin" || c == "utf8mb4_nopad_bin" }
	converted = found.tablesWith(func(c string) bool { return !original(c) })
	if len(converted) == 0 {
		return nil
	}
	problem := "ignores trailing spaces, so a message is dropped as a duplicate if its key " +
		"differs only by those"
	// The server cannot compare columns with different binary collations.
	if len(found.tablesWith(original)) > 0 {
		problem = "differs from that of the outbox's other tables, so delivery can stop with " +
			"error 1267"
	}
	return []string{fmt.Sprintf("the collation of %s %s; for each such table, run: "+
		mysqlConvertBack, strings.Join(converted, ", "), problem, converted[0])}
}

// otherCollations returns the collations of the tables other than that of the records.
func (s *Store) otherCollations(db *gorm.DB) (collations, error) {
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
	var database any = gorm.Expr("database()")
	prefix := ""
	if schema, _ := s.split(); schema != "" {
		database, prefix = schema, schema+"."
	}
	found := collations{}
	p := collationParams{Database: database, Tables: tables, Columns: columns}
	return found, selectCollations.query(s, db, p, func(rows *sql.Rows) error {
		var table, collation string
		err := rows.Scan(&table, &collation)
		found[prefix+table] = append(found[prefix+table], collation)
		return err
	})
}
