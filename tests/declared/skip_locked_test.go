package declared

import (
	"database/sql"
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
