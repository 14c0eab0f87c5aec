package worker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// walkingStore notes whether fair claims overlap. Each ends at next.
type walkingStore struct {
	*fakeStore
	next       string
	claiming   atomic.Int64
	overlapped atomic.Bool
}

func (s *walkingStore) ClaimFair(ctx context.Context, r store.ClaimRequest) ([]*store.Claim, store.Step, error) {
	if s.claiming.Add(1) > 1 {
		s.overlapped.Store(true)
	}
	defer s.claiming.Add(-1)
	<-time.After(10 * time.Millisecond)
	claims, _, err := s.fakeStore.ClaimFair(ctx, r)
	return claims, store.Step{Next: s.next}, err
}

func TestFairClaimsOverlapOnlyIfEachVisitsAllTenants(t *testing.T) {
	for next, overlap := range map[string]bool{"": true, "a further tenant": false} {
		synctest.Test(t, func(t *testing.T) {
			s := &walkingStore{fakeStore: newFakeStore(), next: next}
			s.add("orders", 1000)
			cfg := testConfig()
			cfg.Fair = true
			cfg.Settings.BatchSize = 100
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			New(cfg.complete(), s).Run(ctx)
			require.Equal(t, 1000, s.count(policy.StatusSent))
			require.Equal(t, overlap, s.overlapped.Load(), "the walk ends at %q", next)
		})
	}
}
