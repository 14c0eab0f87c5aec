package schema

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestACreateTableWithColumnsFromElsewhereIsNotChanged(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	for _, rest := range []string{
		`) INHERITS (parent)`,
		`) SELECT * FROM parent`, // as in MySQL
		`,CONSTRAINT fk FOREIGN KEY (id) REFERENCES orders(id)) INHERITS (parent)`,
		`,CONSTRAINT fk FOREIGN KEY (id) REFERENCES orders(id), id bigint)`,
	} {
		statement := `CREATE TABLE "outbox" (PRIMARY KEY ("id")` + rest
		for _, handle := range []*gorm.DB{db, db.Set("gorm:table_options", " WITH (fillfactor=90)")} {
			dry := handle.Session(&gorm.Session{DryRun: true})
			require.Equal(t, statement, dry.Exec(statement).Statement.SQL.String())
		}
	}
}

type mailingShop struct {
	ID    string
	Mails []outbox.Record `gorm:"foreignKey:TenantID;constraint:OnDelete:CASCADE"`
}

func TestAutoMigrateCreatesATableWithOptionsAndAForeignKey(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	require.NoError(t,
		db.Set("gorm:table_options", " WITH (fillfactor=90)").AutoMigrate(&mailingShop{}, &outbox.Record{}))
	require.True(t, db.Migrator().HasColumn("outbox", "topic"))
	require.True(t, db.Migrator().HasConstraint(&mailingShop{}, "Mails"))
}

func TestColumnsAreRestoredBeforeAnActionWithAColumnList(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	created := db.Session(&gorm.Session{DryRun: true}).Exec(`CREATE TABLE "outbox" (PRIMARY KEY ("id"),` +
		`CONSTRAINT fk FOREIGN KEY (external_id) REFERENCES shops(id) ON DELETE SET NULL (external_id))`)
	require.Contains(t, created.Statement.SQL.String(), `"topic"`)
}
