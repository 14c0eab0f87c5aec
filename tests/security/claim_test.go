package security

import (
	"io"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The role's tracer also fails the test if the heartbeat or the counts are refused.
func TestClaimNeedsOnlyTheRoleOfAWorker(t *testing.T) {
	r, as := withRoles(t, outbox.Plugin{}, "shop_app", "shop_worker", "shop_hooks", "shop_operator", "shop_support")
	_, tasks, _ := grants(t)
	r.Exec(tasks)
	for _, m := range []outbox.Message{{TenantID: "paused"}, {TenantID: "slow"}, {TenantID: "slow"}, {OrderingKey: "till"}} {
		r.Enqueue(1, m)
	}
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: rig.Orders, TenantID: "paused"}, outbox.PauseOptions{}))
	require.NoError(t, outbox.SetRate(r.DB, outbox.TenantRate{Topic: rig.Orders, TenantID: "slow", PerSecond: 0.001}))

	worker := as("shop_worker")
	messages, err := outbox.Claim(worker, outbox.ClaimOptions{Topic: rig.Orders, Owner: "agent", Limit: 2})
	require.NoError(t, err)
	require.Len(t, messages, 2)
	inTransaction(t, worker, func(tx *gorm.DB) { require.NoError(t, outbox.Complete(tx, messages[0].Token, "7")) })
	must(t)(outbox.Fail(worker, messages[1].Token, io.EOF))
}
