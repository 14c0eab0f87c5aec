package mysql

import (
	"cmp"
	"regexp"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// describe lists the columns and indexes of a table in any order.
func describe(t *testing.T, db *gorm.DB, table string) (found []string) {
	t.Helper()
	require.NoError(t, db.Raw(`
SELECT concat_ws(' ', column_name, column_type, is_nullable, column_default, collation_name, extra)
FROM information_schema.columns WHERE table_schema = database() AND table_name = ?
UNION ALL SELECT concat_ws(' ', index_name, seq_in_index, column_name, non_unique)
FROM information_schema.statistics WHERE table_schema = database() AND table_name = ?`, table, table).
		Scan(&found).Error)
	require.NotEmpty(t, found)
	return found
}

func TestMigrateAddsWhatAnOlderTableLacks(t *testing.T) {
	onBoth(t, migrateAddsWhatAnOlderTableLacks)
}

func migrateAddsWhatAnOlderTableLacks(t *testing.T, database newDatabase) {
	ddl := regexp.MustCompile(`^(CREATE|ALTER|DROP)`)
	for name, p := range map[string]outbox.Plugin{
		"default":       {},
		"reserved word": {Table: "order", Tenant: outbox.TenantColumn{Name: "user", Type: "uuid"}},
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t, database(t), nil)
			require.NoError(t, db.Use(p))
			table := cmp.Or(p.Table, "outbox")
			before := describe(t, db, table)
			for _, statement := range statements(t, db, func() { require.NoError(t, p.Migrate(db)) }) {
				require.NotRegexp(t, ddl, statement, "a second migration changes nothing")
			}
			for _, damage := range []string{
				"ALTER TABLE `" + table + "` DROP INDEX `" + table + "_due`, DROP INDEX `" + table + "_key`, " +
					"DROP INDEX `" + table + "_external`",
				"ALTER TABLE `" + table + "` DROP COLUMN headers, DROP COLUMN external_id",
				"DROP TABLE `" + table + "_processed`",
				"ALTER TABLE `" + table + "` DROP INDEX `" + table + "_ordered`, DROP COLUMN open_key",
			} {
				rig.Exec(t, db, damage)
			}
			require.NoError(t, p.Migrate(db))
			require.ElementsMatch(t, before, describe(t, db, table))

			// The claim index from before ordering keys existed has the same name, as has the one of
			// external ids from before failing messages could be found.
			rig.Exec(t, db, "ALTER TABLE `"+table+"` DROP INDEX `"+table+"_due`, DROP INDEX `"+table+"_ordered`, "+
				"DROP COLUMN open_key, ADD INDEX `"+table+"_due` (topic, sent_at, dead_at, due_at, id), "+
				"DROP INDEX `"+table+"_external`, ADD INDEX `"+table+"_external` (external_id)")
			require.NoError(t, p.Migrate(db))
			require.ElementsMatch(t, before, describe(t, db, table))
		})
	}
}

// A schema of MySQL's is a database.
func TestAnOutboxInAnotherDatabase(t *testing.T) { onBoth(t, anOutboxInAnotherDatabase) }

func anOutboxInAnotherDatabase(t *testing.T, database newDatabase) {
	db, other := open(t, database(t), nil), open(t, database(t), nil)
	p := outbox.Plugin{Table: other.Migrator().CurrentDatabase() + ".avisos"}
	require.NoError(t, db.Use(p))
	rig.WholeLife(t, db, p)
	require.EqualValues(t, 4, rig.Count(t, other, "avisos"))
	rig.AfterLife(t, db, p)
	require.False(t, db.Migrator().HasTable("avisos"))
}
