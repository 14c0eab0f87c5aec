package store

import (
	"context"
	"fmt"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// mysqlConverted shows the columns for keys that do not compare by their bytes.
const mysqlConverted = `SHOW FULL COLUMNS FROM {table}
WHERE Field IN ('idempotency_key', 'ordering_key') AND Collation NOT LIKE '%bin'`

// CollationObstacles returns the part of Obstacles that is about a MySQL table which a script has
// converted to another collation. It runs no query on other engines.
func (s *Store) CollationObstacles(ctx context.Context, db *gorm.DB) []string {
	found, _ := s.collationObstacles(dbconn.Session(ctx, db))
	return found
}

func (s *Store) collationObstacles(db *gorm.DB) ([]string, error) {
	if _, ok := s.engine.(mysql); !ok || mocked(db) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(db.Statement.Context, obstaclesWithin)
	defer cancel()
	converted, err := show(dbconn.Session(ctx, db), s.names().Replace(mysqlConverted), "Field")
	if err != nil || len(converted) == 0 {
		return nil, err
	}
	return []string{fmt.Sprintf("the table has lost its binary collation, so keys that differ "+
		"only in case count as one; for it and the outbox's other tables, run: ALTER TABLE %s "+
		"CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin (on MariaDB, utf8mb4_nopad_bin)",
		s.options.Table)}, nil
}
