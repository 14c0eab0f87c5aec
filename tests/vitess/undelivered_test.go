//go:build vitess

package vitess

import (
	"slices"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestUndeliveredTopicsAreFoundOnTheirShard(t *testing.T) {
	gate := newShop(t)
	for _, tenant := range tenants {
		rig.Enqueue(t, gate, slices.Repeat([]outbox.Message{{Topic: "email", TenantID: tenant}}, 5)...)
	}
	for name, c := range map[string]struct {
		report string
		want   []string
	}{"shop:-80": {"failed", []string{"email"}}, "shop:80-": {"delivered", nil}} {
		shard := open(t, name, "&interpolateParams=true")
		require.NoError(t, shard.Use(outbox.Plugin{SkipMigrate: true}))
		require.NotZero(t, rig.Drain(t, shard, &rig.Mailbox{}).Sent)
		rig.Exec(t, shard, "UPDATE outbox SET report_status = ?", c.report)

		topics, _, err := health.Undelivered(shard, outbox.Plugin{})
		require.NoError(t, err)
		require.Equal(t, c.want, topics, name)
	}
	_, _, err := health.Undelivered(gate, outbox.Plugin{})
	require.ErrorContains(t, err, "all shards")
}

func TestUndeliveredTopicsAreFoundOnAnUnshardedKeyspace(t *testing.T) {
	emptied(t, "plain")
	db := open(t, "plain", "")
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("reminder")}, 5)...)
	rig.Drain(t, db, &rig.Mailbox{})
	rig.Exec(t, db, "UPDATE outbox SET report_status = 'failed'")

	topics, _, err := health.Undelivered(db, outbox.Plugin{})
	require.NoError(t, err)
	require.Equal(t, []string{"email"}, topics)
}
