//go:build vitess

package vitess

import (
	"io"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestClaimWorksOnEachShard(t *testing.T) {
	gate := newShop(t)
	for _, tenant := range tenants {
		rig.Enqueue(t, gate, rig.Keyed("x", tenant, "1"), rig.Keyed("x", tenant, "2"))
	}
	o := outbox.ClaimOptions{Topic: "email", Owner: "agent", Limit: 10}
	_, err := outbox.Claim(gate, o)
	require.ErrorContains(t, err, "all shards")

	shards := openShards(t)
	want := [2][]string{{"a", "a"}, {"b", "b", "c", "c", "d", "d"}}
	for i, shard := range shards {
		messages, err := outbox.Claim(shard, o)
		require.NoError(t, err)
		var claimed []string
		for _, m := range messages {
			claimed = append(claimed, m.TenantID)
		}
		require.ElementsMatch(t, want[i], claimed)
		token := messages[0].Token
		require.ErrorContains(t, outbox.Complete(gate, token, ""), "all shards")
		require.ErrorIs(t, outbox.Complete(shards[1-i], token, ""), outbox.ErrLeaseLost)
		require.NoError(t, shard.Transaction(func(tx *gorm.DB) error { return outbox.Complete(tx, token, "") }))
		status, err := outbox.Fail(shard, messages[1].Token, io.EOF)
		require.NoError(t, err)
		require.Equal(t, outbox.StatusPending, status)
	}
	require.Equal(t, 2, rig.Scalar[int](t, gate, "SELECT count(*) FROM outbox WHERE status = 'sent'"))
}
