package security

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func TestTheOperatorsRoleFindsUndeliveredTopics(t *testing.T) {
	r, as := withRoles(t, outbox.Plugin{}, "shop_app", "shop_worker", "shop_hooks", "shop_operator")
	_, tasks, _ := grants(t)
	r.Exec(tasks)
	r.Enqueue(5, outbox.Message{Topic: rig.Orders})
	r.Exec("UPDATE outbox SET status = 'sent', sent_at = now(), report_status = 'failed'")

	topics, _, err := health.Undelivered(as("shop_operator"), outbox.Plugin{})
	require.NoError(t, err)
	require.Equal(t, []string{rig.Orders}, topics)

	r.Exec("REVOKE SELECT (report_code) ON outbox FROM shop_operator")
	unwatched := r.Open(func(c *pgx.ConnConfig) { c.User = "shop_operator" })
	_, _, err = health.Undelivered(unwatched, outbox.Plugin{})
	require.ErrorContains(t, err, "42501")
}
