package mysql

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// enqueueOrdered enqueues an email of each type, all with the same ordering key.
func enqueueOrdered(t *testing.T, db *gorm.DB, types ...string) {
	t.Helper()
	for _, typ := range types {
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Type: typ, OrderingKey: "order:1"})
	}
}

// deliveredTypes delivers all that is due, and returns the types in the order of their delivery.
func deliveredTypes(t *testing.T, db *gorm.DB) []string {
	t.Helper()
	box := &rig.Mailbox{}
	outboxtest.Drain(t, db, map[string]outbox.Transport{"email": box})
	return box.Types()
}

func plan(t *testing.T, db *gorm.DB) []string {
	t.Helper()
	steps, err := outbox.MigrationPlan(db)
	require.NoError(t, err)
	return steps
}

// runScript runs the statements of a script one by one, on one connection.
func runScript(t *testing.T, db *gorm.DB, script string) {
	t.Helper()
	require.NoError(t, db.Connection(func(conn *gorm.DB) error {
		for statement := range strings.SplitSeq(strings.TrimSuffix(script, ";\n"), ";\n") {
			require.NoError(t, conn.Exec(statement).Error)
		}
		return nil
	}))
}

func TestAStartRestoresTheExpressionOfOpenKey(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		for name, damage := range map[string]string{
			"plain":             "MODIFY open_key varchar(200)",
			"in upper case":     "CHANGE open_key OPEN_KEY varchar(200)",
			"with a default":    "MODIFY open_key varchar(200) DEFAULT (NULL)", // DEFAULT_GENERATED on MySQL
			"without its index": "MODIFY open_key varchar(200), DROP INDEX outbox_ordered",
		} {
			t.Run(name, func(t *testing.T) {
				dsn := database(t)
				db := open(t, dsn, nil)
				require.NoError(t, db.Use(outbox.Plugin{}))
				require.Empty(t, plan(t, db), "a second start has nothing to do")
				healthy := describe(t, db, "outbox")
				enqueueOrdered(t, db, "before")
				rig.Exec(t, db, "ALTER TABLE outbox "+damage)
				enqueueOrdered(t, db, "first", "second")

				require.NoError(t, open(t, dsn, nil).Use(outbox.Plugin{}))
				require.ElementsMatch(t, healthy, describe(t, db, "outbox"))
				require.Empty(t, plan(t, db))
				enqueueOrdered(t, db, "after")
				require.Equal(t, []string{"before", "first", "second", "after"}, deliveredTypes(t, db))
			})
		}
	})
}

func TestThePlanRestoresTheExpressionOfOpenKey(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		rig.Exec(t, db, "ALTER TABLE outbox MODIFY open_key varchar(200)")
		enqueueOrdered(t, db, "sent", "first", "second")
		// A dump has the value of a waiting record, which then stays when the record is sent.
		rig.Exec(t, db, "UPDATE outbox SET open_key = ordering_key WHERE type = 'sent'")
		require.Equal(t, []string{"sent"}, deliveredTypes(t, db), "the others are stalled")

		steps := plan(t, db)
		require.Len(t, steps, 1)
		runScript(t, db, steps[0])
		require.Empty(t, plan(t, db))
		require.Equal(t, []string{"first", "second"}, deliveredTypes(t, db))
	})
}

func TestALargeTableWithAPlainOpenKeyNamesItsRepair(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		const damage = "ALTER TABLE outbox MODIFY open_key varchar(200)"
		dsn := database(t)
		db := open(t, dsn, nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		healthy := describe(t, db, "outbox")
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "backlog"}}, 10_000)...)
		rig.Exec(t, db, damage)
		require.NoError(t, outbox.Migrate(db), "the table is just small enough")
		require.Empty(t, plan(t, db))

		rig.Exec(t, db, damage)
		enqueueOrdered(t, db, "stalled")
		err := open(t, dsn, nil).Use(outbox.Plugin{})
		require.ErrorContains(t, err, "open_key has lost its expression")
		require.Len(t, plan(t, db), 1, "the table was not changed, and a plan has no limit")
		require.NoError(t, open(t, dsn, nil).Use(outbox.Plugin{SkipMigrate: true}))

		_, repair, _ := strings.Cut(err.Error(), "run: ")
		rig.Exec(t, db, repair)
		require.ElementsMatch(t, healthy, describe(t, db, "outbox"))
		require.NoError(t, open(t, dsn, nil).Use(outbox.Plugin{}))
		require.Equal(t, []string{"stalled"}, deliveredTypes(t, db))
	})
}

func TestARefusedRepairOfOpenKeyNamesItsCause(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		rig.Exec(t, db, "ALTER TABLE outbox MODIFY open_key varchar(200)")
		rig.Exec(t, db, "ALTER TABLE outbox ADD CHECK (open_key IS NULL)") // refuses it, as a narrow role would
		enqueueOrdered(t, db, "stalled")
		require.Regexp(t, "open_key has lost its expression.*run: ALTER TABLE", outbox.Migrate(db))
	})
}

func TestAGeneratedOpenKeyNeedsNoStep(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		script, err := outbox.MigrationSQL("mysql", outbox.Plugin{})
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(script, "STORED"))
		for name, script := range map[string]string{
			"as printed": script,
			"virtual":    strings.Replace(script, "STORED", "VIRTUAL", 1),
			"invisible":  strings.Replace(script, "STORED", "STORED /*!80023 INVISIBLE *//*M! INVISIBLE */", 1),
		} {
			t.Run(name, func(t *testing.T) {
				db := open(t, database(t), nil)
				runScript(t, db, script)
				require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
				require.Empty(t, plan(t, db))
			})
		}
	})
}
