//go:build vitess

package vitess

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestOnlyAPlainOpenKeyNeedsAStep(t *testing.T) {
	emptied(t, "plain")
	newShop(t)
	for _, c := range []struct{ keyspace, shard string }{{"plain", "plain"}, {"shop", "shop:-80"}} {
		t.Run(c.keyspace, func(t *testing.T) {
			db := open(t, c.keyspace, "&interpolateParams=true")
			require.NoError(t, db.Use(outbox.Plugin{}))
			shard := open(t, c.shard, "&interpolateParams=true")
			require.NoError(t, shard.Use(outbox.Plugin{SkipMigrate: true}))
			requireSteps := func(n int) {
				t.Helper()
				for _, handle := range []*gorm.DB{db, shard} {
					steps, err := outbox.MigrationPlan(handle)
					require.NoError(t, err)
					require.Len(t, steps, n)
				}
			}
			requireSteps(0)

			rig.Exec(t, db, "ALTER TABLE outbox MODIFY open_key varchar(200)")
			rig.Enqueue(t, db, outbox.Message{Topic: "email", TenantID: "a", OrderingKey: "order:1"})
			requireSteps(1)

			require.NoError(t, outbox.Migrate(db))
			requireSteps(0)
			require.Equal(t, 1, rig.Drain(t, shard, &rig.Mailbox{}).Sent)
		})
	}
}
