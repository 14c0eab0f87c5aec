package schema

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

func TestASchemaInFrontGetsNoSecondOutbox(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{})
	r.Exec("CREATE SCHEMA front")
	db := rig.OpenGorm(t, postgres.Open(withSettings(t, r.DB, map[string]string{"search_path": "front,public"})), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{Table: "outbox"}))
	require.NoError(t, outbox.Migrate(db))
	require.EqualValues(t, 1, rig.Count(t, db, "outbox"))
}

func TestAnInvalidIndexForFairClaimsIsBuiltAgain(t *testing.T) {
	t.Parallel()
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	fair := outbox.Plugin{Fair: true}
	require.NoError(t, fair.Migrate(db))
	rig.Exec(t, db, "UPDATE pg_index SET indisvalid = false WHERE indexrelid = to_regclass('outbox_fair')")
	require.NoError(t, fair.Migrate(db))
	require.True(t, rig.Scalar[bool](t, db, "SELECT indisvalid FROM pg_index WHERE indexrelid = 'outbox_fair'::regclass"))
}
