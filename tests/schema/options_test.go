package schema

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var notices = outbox.Plugin{
	Table: "notices", Tenant: outbox.TenantColumn{Name: "account_id"}, SkipMigrate: true,
}

func TestMigrateUsesTheInstalledOptions(t *testing.T) {
	t.Parallel()
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(notices))
	byName := outbox.Plugin{Table: "notices"}
	steps, err := byName.MigrationPlan(db)
	require.NoError(t, err)
	require.Contains(t, steps[0], "account_id")
	require.NoError(t, byName.Migrate(db))
	rig.WholeLife(t, db, byName)

	byName.Fair = true // to prepare for turning it on
	require.NoError(t, byName.Migrate(db))
	require.Contains(t, rig.Scalar[string](t, db, "SELECT sql FROM sqlite_master WHERE name = 'notices_fair'"), "account_id")
}

func TestMigrateAddsNoSecondTenantColumn(t *testing.T) {
	t.Parallel()
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, notices.Migrate(db))
	err := outbox.Plugin{Table: "notices"}.Migrate(db)
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "no column tenant_id")
	require.False(t, db.Migrator().HasColumn("notices", "tenant_id"))
}

func TestMigrationPlanRefusesWhatMigrateRefuses(t *testing.T) {
	t.Parallel()
	db := rig.OpenSQLite(t, gorm.Config{})
	_, err := outbox.MigrationPlan(db)
	require.ErrorIs(t, err, outbox.ErrNotInstalled)
	_, err = outbox.Plugin{}.MigrationPlan(nil)
	require.ErrorIs(t, err, outbox.ErrNotInstalled)
	_, err = outbox.Plugin{}.MigrationPlan(db.Session(&gorm.Session{DryRun: true}))
	require.ErrorIs(t, err, outbox.ErrInvalid)
	rig.Exec(t, db, "CREATE TABLE outbox (id integer)")
	_, err = outbox.Plugin{}.MigrationPlan(db)
	require.ErrorIs(t, err, outbox.ErrInvalid)
}
