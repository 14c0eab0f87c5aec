package declared

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestSaveHasMessagesWithoutTheCallbackOfBeforeUpdate(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Callback().Update().Remove("gorm:before_update"))
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, db.AutoMigrate(&label{}))
	require.NoError(t, db.Save(&label{"a", 1}).Error)
	require.Equal(t, []string{"create labels a"}, rig.TypesOf(rig.Records(t, db)))
}
