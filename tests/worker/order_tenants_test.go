package worker

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// tenantFormats has a format of tenants for each type of their column. The numbers do not sort as
// their texts do, and the texts need escapes in JSON.
var tenantFormats = map[string]string{
	"text": `"<é\%d`, "bigint": "%d", "uuid": "00000000-0000-0000-0000-%012d",
}

// sideBySide is a transport that checks the order within each tenant. Its first deliveries return
// only when several tenants are inside it at once.
type sideBySide struct {
	t        *testing.T
	together chan struct{}

	mu     sync.Mutex
	inside map[string]bool
	last   map[string]int64
}

func (s *sideBySide) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	s.mu.Lock()
	assert.False(s.t, s.inside[d.TenantID], "two deliveries of %s overlap", d.TenantID)
	assert.Greater(s.t, d.ID, s.last[d.TenantID], "the order of %s", d.TenantID)
	_, known := s.last[d.TenantID]
	s.inside[d.TenantID], s.last[d.TenantID] = true, d.ID
	if !known && len(s.last) == 3 {
		close(s.together)
	}
	s.mu.Unlock()
	select {
	case <-s.together:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inside[d.TenantID] = false
	return "", ctx.Err()
}

// The first tenants in the index have more blocked keys than one step of a walk visits. Some have a
// long backlog behind their scheduled message.
func TestTenantsWithTheSameKeyAreDeliveredSideBySide(t *testing.T) {
	t.Parallel()
	const waiting, healthy, each = 1100, 1000, 3
	for typ, format := range tenantFormats {
		for _, engine := range rig.Engines {
			t.Run(engine.Name+" "+typ, func(t *testing.T) {
				db := engine.Open(t, gorm.Config{})
				require.NoError(t, db.Use(outbox.Plugin{Tenant: outbox.TenantColumn{Type: typ}}))
				var ms []outbox.Message
				add := func(tenant int, delay time.Duration) {
					ms = append(ms, outbox.Message{
						Topic: rig.Orders, TenantID: fmt.Sprintf(format, tenant+1), OrderingKey: "2027-0001", Delay: delay,
					})
				}
				for tenant := range waiting {
					add(tenant, time.Hour)
				}
				for i := range 3000 {
					add(i%2*waiting/2, 0)
				}
				for i := range healthy * each {
					add(waiting+i%healthy, 0)
				}
				for range 500 {
					add(waiting, 0)
				}
				rig.Enqueue(t, db, ms...)

				transport := &sideBySide{
					t: t, together: make(chan struct{}), inside: map[string]bool{}, last: map[string]int64{},
				}
				r := &rig.Rig{TB: t, DB: db}
				for range 2 {
					defer r.Start(r.Processor(db, outbox.ProcessorConfig{Transports: rig.Only(transport.Send)}))()
				}
				rig.AwaitZero(t, "the healthy tenants", func() int {
					return healthy*each + 500 - r.Count("status = 'sent'")
				})
				require.Equal(t, healthy*each+500, r.Count("status = 'sent'"))
				require.Equal(t, waiting+3000, r.Count("status = 'pending' AND attempts = 0"))
			})
		}
	}
}

func TestTakeBackFindsTheKeysOfTenants(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, key := range []string{"a", "b"} {
			for _, tenant := range []string{"acme", "blue", "cyan"} {
				rig.Enqueue(t, db, outbox.Message{Topic: "email", TenantID: tenant, OrderingKey: key})
			}
		}
		q := queueOf(t, db, false)
		leased := func() int { return rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status = 'processing'") }
		first := store.ClaimRequest{Topic: "email", Limit: 1, Run: 1, Lease: time.Minute, Token: "kept"}
		_, step, err := q.ClaimOrdered(t.Context(), first)
		require.NoError(t, err)

		lost := store.ClaimRequest{Topic: "email", Limit: 10, Run: 1, Lease: time.Minute, Token: "lost"}
		walking, listed := lost, lost
		walking.After = step.Next // in the middle of the key a
		listed.Keys = []string{store.Key("a", "cyan"), store.Key("b", "acme")}
		for want, r := range map[int]store.ClaimRequest{5: walking, 2: listed} {
			claims, _, err := q.ClaimOrdered(t.Context(), r)
			require.NoError(t, err)
			require.Len(t, claims, want)
			released, err := q.TakeBack(t.Context(), r, true)
			require.NoError(t, err)
			require.Equal(t, want, released)
			require.Equal(t, 1, leased())
		}
	})
}
