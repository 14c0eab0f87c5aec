package schema

import (
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The column is no field of Record, so that applications need no privilege on it.
func TestTheColumnOfKeyedCallsIsAddedWithoutARewrite(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		statements, err := outbox.MigrationSQL(db.Name(), outbox.Plugin{})
		require.NoError(t, err)
		require.Contains(t, statements, "batch_ids")

		rig.Exec(t, db, "ALTER TABLE outbox DROP COLUMN batch_ids")
		rig.Enqueue(t, db, rig.Mail("old"))
		_, err = outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}})
		require.NoError(t, err)
		storage := map[string]string{
			"postgres": "SELECT pg_relation_filenode('outbox')",
			"sqlite":   "SELECT rootpage FROM sqlite_master WHERE name = 'outbox'",
			"mysql":    "SELECT table_id FROM information_schema.innodb_tables WHERE name = concat(database(), '/outbox')",
		}[db.Name()]
		if strings.HasSuffix(t.Name(), "mariadb") {
			storage = strings.Replace(storage, "innodb_tables", "innodb_sys_tables", 1)
		}
		before := rig.Scalar[int64](t, db, storage)
		require.NotZero(t, before)

		require.NoError(t, outbox.Migrate(db))
		require.Equal(t, before, rig.Scalar[int64](t, db, storage))
		require.Equal(t, 1, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE batch_ids IS NULL"))
	})
}
