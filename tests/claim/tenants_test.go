package claim

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// inVirtualTime runs a test on each engine, where no slow statement can end a Claim early.
func inVirtualTime(t *testing.T, p outbox.Plugin, test func(*testing.T, *gorm.DB)) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			t.Parallel()
			dsn := virtual.Create(t, engine.Name)
			synctest.Test(t, func(t *testing.T) {
				db, _ := virtual.Open(t, engine.Name, dsn, p).Connect(p)
				test(t, db)
			})
		})
	}
}

func enqueueFor(t *testing.T, db *gorm.DB, tenant string, n int) {
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: rig.Orders, TenantID: tenant}}, n)...)
}

func TestTenantsShareOneFairClaimEqually(t *testing.T) {
	inVirtualTime(t, outbox.Plugin{Fair: true}, func(t *testing.T, db *gorm.DB) {
		enqueueFor(t, db, "a", 100)
		enqueueFor(t, db, "b", 100)
		for range 2 {
			shares := map[string]int{}
			for _, m := range claim(t, db, 50) {
				shares[m.TenantID]++
			}
			require.Equal(t, 50, shares["a"]+shares["b"])
			require.InDelta(t, 25, shares["a"], 1)
		}
	})
}

func TestOneClaimLooksPastATenantThatExceedsItsRate(t *testing.T) {
	inVirtualTime(t, outbox.Plugin{}, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, outbox.SetRate(db, outbox.TenantRate{Topic: rig.Orders, TenantID: "a", PerSecond: 0.001}))
		enqueueFor(t, db, "a", 5)
		enqueueFor(t, db, "b", 1)
		for _, tenant := range []string{"a", "b"} {
			messages := claim(t, db, 1)
			require.Len(t, messages, 1)
			require.Equal(t, tenant, messages[0].TenantID)
		}
		require.Empty(t, claim(t, db, 10))
	})
}
