package schema

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/schema"
)

// The search path of the sessions has no schema, so a statement that does not name its own fails.
func TestEveryStatementUsesTheTableItIsTold(t *testing.T) {
	namings := map[string]gorm.Config{
		"default naming": {},
		"hostile naming": {
			NamingStrategy: schema.NamingStrategy{TablePrefix: "pre_", SingularTable: true, NoLowerCase: true},
		},
	}
	for name, cfg := range namings {
		t.Run(name, func(t *testing.T) {
			setUp := withSchema(t, "App_X", gorm.Config{})
			dsn := withSettings(t, setUp, map[string]string{"search_path": "nowhere"})
			db := rig.OpenGorm(t, postgres.Open(dsn), cfg)
			p := outbox.Plugin{Table: "App_X.avisos", Tenant: outbox.TenantColumn{Name: "Club"}}
			require.NoError(t, db.Use(p))
			forbidDDL(t, setUp)
			require.NoError(t, outbox.Migrate(db))
			require.NoError(t, p.Migrate(db))

			rig.WholeLife(t, db, p)
			require.EqualValues(t, 4, rig.Scalar[int](t, db, `SELECT count(*) FROM "App_X"."avisos"`))
			rig.AfterLife(t, db, p)
			require.Zero(t, rig.Scalar[int](t, db, `SELECT count(*) FROM "App_X"."avisos"`))
			require.EqualValues(
				t, 7,
				rig.Scalar[int](
					t, setUp,
					"SELECT count(*) FROM pg_class WHERE relkind = 'r' AND relnamespace = '\"App_X\"'::regnamespace",
				),
			)
		})
	}
}

func TestOutboxesInOneDatabaseKeepApart(t *testing.T) {
	db := withSchema(t, "app", gorm.Config{})
	outboxes := []outbox.Plugin{
		{}, {Table: "outbox2"}, {Table: "app.outbox"}, {Table: "Outbox"},
		{Table: "audit", Tenant: outbox.TenantColumn{Name: "who"}},
	}
	for _, p := range outboxes {
		require.NoError(t, db.Use(p))
	}
	for _, p := range outboxes {
		require.EqualValues(t, 0, rig.Scalar[int](t, db, "SELECT count(*) FROM ?", rig.TableExpr(db, p)))
		rig.WholeLife(t, db, p) // with the keys of all the others
		schema, table := "public", p.Table
		switch p.Table {
		case "":
			table = "outbox"
		case "app.outbox":
			schema, table = "app", "outbox"
		}
		require.EqualValues(t, 10,
			rig.Scalar[int](t, db,
				`SELECT count(*) FROM pg_index WHERE indrelid = format('%I.%I', ?::text, ?::text)::regclass`,
				schema, table), "indexes of %s", p.Table)
	}
	forbidDDL(t, db)
	for _, p := range outboxes {
		require.EqualValues(t, 4, rig.Scalar[int](t, db, "SELECT count(*) FROM ?", rig.TableExpr(db, p)))
		require.NoError(t, p.Migrate(db))
		rig.AfterLife(t, db, p)
	}
}

func TestOutboxesInOneSQLiteFileKeepApart(t *testing.T) {
	db := rig.OpenSQLite(
		t,
		gorm.Config{NamingStrategy: schema.NamingStrategy{TablePrefix: "pre_", SingularTable: true, NoLowerCase: true}},
	)
	outboxes := []outbox.Plugin{
		{Table: "outbox"}, {Table: "outbox2"}, {Table: "Audit", Tenant: outbox.TenantColumn{Name: "who", Type: "text"}},
	}
	for _, p := range outboxes {
		require.NoError(t, db.Use(p))
	}
	for _, p := range outboxes {
		rig.WholeLife(t, db, p)
	}
	for _, p := range outboxes {
		rig.AfterLife(t, db, p)
	}
	require.EqualValues(
		t, 27, rig.Scalar[int](t, db, "SELECT count(*) FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL"),
	)
}
