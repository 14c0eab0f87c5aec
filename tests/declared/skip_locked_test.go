package declared

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const nextItem = "(SELECT id FROM (SELECT id FROM items WHERE mark = 0 ORDER BY id LIMIT 1 " +
	"FOR UPDATE SKIP LOCKED) one)"

// keptStatements runs a write, and returns its statements since its last rollback to a savepoint.
func (s shop) keptStatements(write func() *gorm.DB) (kept []string) {
	for _, statement := range s.spy.watch(nil, func() { require.NoError(s.t, write().Error) }) {
		if kept = append(kept, statement.sql); strings.HasPrefix(statement.sql, "ROLLBACK TO") {
			kept = nil
		}
	}
	return kept
}

// Which row is next depends on the locks of others, so a second evaluation could select another.
func TestAClaimWithSkipLockedSelectsItsRowOnce(t *testing.T) {
	eachShop(t, func(s shop) {
		claim := func(db *gorm.DB, next string) *gorm.DB {
			return db.Model(&item{}).Where("id = "+next).Update("mark", marking)
		}
		rival := rig.Begin(s.t, s.other)
		rig.Exec(s.t, rival, "SELECT id FROM items WHERE id = 1 FOR UPDATE")
		// At REPEATABLE READ, MariaDB waits for the rival even without the plugin.
		require.NoError(s.t, s.db.Transaction(func(tx *gorm.DB) error {
			require.EqualValues(s.t, 1, claim(tx, nextItem).RowsAffected)
			return nil
		}, &sql.TxOptions{Isolation: sql.LevelReadCommitted}))
		require.NoError(s.t, rival.Rollback().Error)
		s.require("1:0 2:1 3:0", "update items 2")

		for _, next := range []string{nextItem, strings.Replace(nextItem, "SKIP LOCKED", "skip\n\tlocked", 1)} {
			kept := s.keptStatements(func() *gorm.DB { return claim(s.db, next) })
			selecting := slices.DeleteFunc(kept, func(text string) bool { return !strings.Contains(text, next) })
			require.Len(s.t, selecting, 1)
			require.NotRegexp(s.t, writes, selecting[0], "the write must be by key")
		}
		s.require("1:1 2:1 3:1", "update items 1", "update items 3")

		none := claim(s.db, nextItem)
		require.NoError(s.t, none.Error)
		require.Zero(s.t, none.RowsAffected)
		s.require("1:1 2:1 3:1")
	})
}

func claimBatch(db *gorm.DB, size int) *gorm.DB {
	return db.Model(&item{}).Where(fmt.Sprintf("id IN (SELECT id FROM (SELECT id FROM items WHERE mark = 0 "+
		"ORDER BY id LIMIT %d FOR UPDATE SKIP LOCKED) batch)", size)).Update("mark", marking)
}

// To write half of a table by key, MySQL would scan it, and wait for the rows that the batch skips.
func TestABatchWithSkipLockedKeepsItsStatement(t *testing.T) {
	eachShop(t, func(s shop) {
		for id := 4; id <= 200; id++ {
			s.exec(fmt.Sprintf("INSERT INTO items VALUES (%d,'%[1]d',1,0)", id))
		}
		s.exec("ANALYZE TABLE items")
		if !strings.Contains(rig.Scalar[string](s.t, s.other, "SELECT version()"), "MariaDB") {
			// MariaDB would wait for this lock even without the plugin.
			rig.Exec(s.t, rig.Begin(s.t, s.other), "SELECT id FROM items WHERE id = 1 FOR UPDATE")
		}
		kept := s.keptStatements(func() *gorm.DB { return claimBatch(s.db, 100) })
		require.Contains(s.t, kept, "SAVEPOINT outbox_write", "the write was repeated")
		require.Equal(s.t, 100, rig.Scalar[int](s.t, s.other, "SELECT count(*) FROM items WHERE mark = 1"))
		require.EqualValues(s.t, 100, rig.Count(s.t, s.other, "outbox"))
	})
}

// A row becomes available between each lock and its write, as when a rival releases it.
func TestABatchWithSkipLockedThatMissesALockedRowIsWrittenByKey(t *testing.T) {
	eachShop(t, func(s shop) {
		require.NoError(s.t, s.interrupted(func(tx *gorm.DB) *gorm.DB { return claimBatch(tx, 2) },
			func(attempt int) { s.exec(fmt.Sprintf("INSERT INTO items VALUES (%d,'%[1]d',1,0)", -attempt)) }))
		s.require("-2:0 -1:1 1:1 2:0 3:0", "update items -1", "update items 1")
	})
}

func TestAJoinWithSkipLockedKeepsItsCondition(t *testing.T) {
	eachShop(t, func(s shop) {
		s.exec("INSERT INTO sales VALUES (1,1,''), (2,2,'')")
		kept := s.keptStatements(func() *gorm.DB {
			return s.db.Model(&item{}).Table("items JOIN sales ON sales.item_id = items.id").
				Where("items.id = "+nextItem).Update("items.mark", marking)
		})
		require.True(s.t, slices.ContainsFunc(kept, func(text string) bool {
			return writes.MatchString(text) && strings.Contains(text, nextItem)
		}), kept)
		s.require("1:1 2:0 3:0", "update items 1")
	})
}
