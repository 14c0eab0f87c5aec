package schema

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/schema"
)

type wrappedNamer struct{ schema.Namer }

// requireNamedTable requires that every way to start refuses the default table, and offers own.
func requireNamedTable(t *testing.T, db *gorm.DB, own string) {
	t.Helper()
	for _, err := range []error{
		db.Use(outbox.Plugin{}), db.Use(outbox.Plugin{SkipMigrate: true}), outbox.Plugin{}.Migrate(db),
	} {
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.Regexp(t, `set Table to "outbox" to keep .*, or to "`+own+`"`, err.Error())
	}
}

func TestATablePrefixNeedsANamedTable(t *testing.T) {
	prefixed := schema.NamingStrategy{TablePrefix: "staging_"}
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			for _, names := range []schema.Namer{prefixed, &prefixed, wrappedNamer{prefixed}} {
				db.NamingStrategy = names
				requireNamedTable(t, db, "staging_outbox")
			}
			require.False(t, db.Migrator().HasTable("outbox"))
			require.NoError(t, db.Use(outbox.Plugin{Table: "staging_outbox"}))
			require.NoError(t, db.Use(outbox.Plugin{Table: "outbox"}))

			unprefixed := schema.NamingStrategy{SingularTable: true, NoLowerCase: true}
			require.NoError(t, engine.Open(t, gorm.Config{NamingStrategy: unprefixed}).Use(outbox.Plugin{}))
		})
	}
}

func TestAnOutboxBehindTheFirstSchemaNeedsANamedTable(t *testing.T) {
	production := rig.NewPostgres(t, gorm.Config{})
	rig.Enqueue(t, production, rig.Mail("invoice"))
	rig.Exec(t, production, "CREATE SCHEMA staging")
	open := func(path string) *gorm.DB {
		dsn := withSettings(t, production, map[string]string{"search_path": path})
		return rig.OpenGorm(t, postgres.Open(dsn), gorm.Config{})
	}
	for _, path := range []string{"public,staging", "missing,public", "pg_catalog,public"} {
		require.NoError(t, open(path).Use(outbox.Plugin{SkipMigrate: true}), path)
	}

	staging := open("staging,public")
	requireNamedTable(t, staging, "staging.outbox")
	require.NoError(t, staging.Use(outbox.Plugin{Table: "staging.outbox"}))
	require.Zero(t, rig.Drain(t, staging, &rig.Mailbox{}).Sent)
	require.NoError(t, open("staging,public").Use(outbox.Plugin{}), "the first schema now has an outbox")
}

func TestAProcessorChecksTheSearchPathIfTheDatabaseDidNotAnswerAtTheStart(t *testing.T) {
	production := rig.NewPostgres(t, gorm.Config{})
	rig.Exec(t, production, "CREATE SCHEMA staging")
	dsn := withSettings(t, production, map[string]string{"search_path": "staging,public"})
	staging := rig.OpenGorm(t, postgres.Open(dsn), gorm.Config{})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, staging.WithContext(ended).Use(outbox.Plugin{SkipMigrate: true}))
	_, err := outbox.NewProcessor(staging, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
	require.ErrorContains(t, err, "search_path")
}
