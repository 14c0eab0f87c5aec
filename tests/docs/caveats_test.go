package docs

import (
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// GORM returns this error before it calls the plugin, so only the guide can explain it.
func TestTheErrorOfASecondUseIsInTheGuide(t *testing.T) {
	err := sqlitetest.Open(t).Use(outbox.Plugin{})
	require.Same(t, gorm.ErrRegistered, err)
	require.Contains(t, read(t, "../../docs/troubleshooting.md"), "`"+err.Error()+"`, from `db.Use`")
}

func TestAnInsertSkipsTheRouteAndFailsForARepeatedKey(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	drop := func(*gorm.DB, outbox.Message) ([]outbox.Message, error) { return nil, nil }
	require.NoError(t, db.Use(outbox.Plugin{Route: drop}))
	keyed := strings.NewReplacer("(topic,", "(idempotency_key, topic,", "('email',", "('order:7', 'email',").
		Replace(insertStatement)
	rig.Exec(t, db, keyed)
	require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)

	tx := rig.Begin(t, db)
	require.Equal(t, "23505", rig.SQLState(tx.Exec(keyed).Error))
	require.Error(t, tx.Commit().Error)
}
