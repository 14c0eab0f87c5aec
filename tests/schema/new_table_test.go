package schema

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/schema"
	"gorm.io/sharding"
)

// withMigrator is a dialector whose migrator has been replaced.
type withMigrator struct {
	gorm.Dialector
	migrator gorm.Migrator
}

func (d withMigrator) Migrator(*gorm.DB) gorm.Migrator { return d.migrator }

type idleMigrator struct{ gorm.Migrator }

func (idleMigrator) HasTable(any) bool        { return false }
func (idleMigrator) AutoMigrate(...any) error { return nil }

// camelCase panics for a model without a name.
type camelCase struct{ schema.NamingStrategy }

func (camelCase) TableName(model string) string { return strings.ToLower(model[:1]) + model[1:] }

func TestTheHandleDoesNotAffectANewTable(t *testing.T) {
	for name, change := range map[string]func(t *testing.T, db *gorm.DB){
		"sharding": func(t *testing.T, db *gorm.DB) {
			require.NoError(t, db.Use(sharding.Register(sharding.Config{
				ShardingKey: "user_id", NumberOfShards: 2, PrimaryKeyGenerator: sharding.PKSnowflake,
			}, "orders")))
		},
		"no quotes": func(_ *testing.T, db *gorm.DB) {
			if d, ok := db.Dialector.(*postgres.Dialector); ok {
				d.WithoutQuotingCheck = true
			}
		},
		"an idle migrator": func(_ *testing.T, db *gorm.DB) { db.Dialector = withMigrator{db.Dialector, idleMigrator{}} },
		"no migrator":      func(_ *testing.T, db *gorm.DB) { db.Dialector = withMigrator{db.Dialector, nil} },
		"a namer":          func(_ *testing.T, db *gorm.DB) { db.NamingStrategy = camelCase{} },
	} {
		t.Run(name, func(t *testing.T) {
			for _, dialector := range []gorm.Dialector{rig.Postgres(t), rig.SQLite(t)} {
				db := rig.OpenGorm(t, dialector, gorm.Config{})
				change(t, db)
				require.NoError(t, db.Use(outbox.Plugin{Table: "Mails", Tenant: outbox.TenantColumn{Name: "Shop"}}))
				require.True(t, rig.Enqueue(t, db, rig.Keyed("a", "", "key"))[0].New)
			}
		})
	}
}

// Such a table has an empty catalogue, like one that another program creates after we have looked.
func TestATableWithoutColumnsDoesNotReachAutoMigrate(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	rig.Exec(t, db, "CREATE TABLE outbox ()")
	require.Error(t, db.Use(outbox.Plugin{}))
	require.Empty(t, columnTypes(t, db))
}

func TestMigrateInASnapshotFromBeforeTheTable(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	tx := db.Begin(&sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	defer tx.Rollback()
	rig.Exec(t, tx, "SELECT 1")
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, outbox.Migrate(tx))
}

func TestARoleThatCannotUseAutoMigrateCreatesTheTable(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	tx := db.Begin()
	defer tx.Rollback()
	rig.Exec(t, tx, "REVOKE ALL ON SCHEMA information_schema FROM PUBLIC")
	rig.Exec(t, tx, "CREATE ROLE without_information_schema")
	rig.Exec(t, tx, "GRANT ALL ON SCHEMA public TO without_information_schema")
	rig.Exec(t, tx, "SET LOCAL ROLE without_information_schema")
	require.NoError(t, outbox.Plugin{}.Migrate(tx))
	require.Zero(t, rig.Count(t, tx, "outbox"))
}
