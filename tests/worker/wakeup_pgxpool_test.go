package worker

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox/pgwake"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// A subscribed connection in the application's pool would collect notifications for ever.
func TestListenerLeavesNoSubscriptionInAPgxpool(t *testing.T) {
	t.Parallel()
	inner, err := pgxpool.New(t.Context(), rig.CreateDatabase(t)+"&pool_max_conns=2")
	require.NoError(t, err)
	t.Cleanup(inner.Close)
	db := rig.OpenGorm(t, postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(inner)}), gorm.Config{})
	listener, err := pgwake.New(db)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	require.ErrorIs(t, listener.Listen(ctx, "outbox", stop), context.Canceled)

	for range 2 {
		conn, err := inner.Acquire(t.Context())
		require.NoError(t, err)
		t.Cleanup(conn.Release)
		var channels int
		row := conn.QueryRow(t.Context(), "SELECT count(*) FROM pg_listening_channels()")
		require.NoError(t, row.Scan(&channels))
		require.Zero(t, channels)
	}
}
