package declared

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// The lock belongs to the connection, which outlives the migration in the application's pool.
func TestACancelledMigrationReleasesItsLock(t *testing.T) {
	eachShop(t, func(s shop) {
		s.exec("DROP TABLE outbox_handlers")
		ctx, cancel := context.WithCancel(s.t.Context())
		defer cancel()
		all := s.spy.watch(func(_ int, next sent) {
			if strings.HasPrefix(next.sql, "CREATE TABLE") {
				cancel()
			}
		}, func() { require.ErrorIs(s.t, outbox.Migrate(s.db.WithContext(ctx)), context.Canceled) })
		require.Contains(s.t, fmt.Sprint(all), "RELEASE_LOCK")
		require.NotEqual(s.t, 1, rig.Scalar[int](s.t, s.db, "SELECT @@lock_wait_timeout"))
		require.NoError(s.t, outbox.Plugin{}.Migrate(s.other))
	})
}
