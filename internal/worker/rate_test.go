//go:build go1.25

package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// setRate is what an operator does to a tenant that floods the topic. Zero removes the rate.
func (f *fakeStore) setRate(tenant string, perSecond float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := store.LaneID{Topic: "orders", Tenant: tenant, Rated: true}
	delete(f.lanes, id)
	if perSecond > 0 {
		f.setLane(store.Lane{LaneID: id, Rate: perSecond})
	}
}

func (f *fakeStore) sentBy(tenant string) (n int) {
	for _, r := range f.snapshot() {
		if r.TenantID == tenant && r.status == policy.StatusSent {
			n++
		}
	}
	return n
}

func TestASlowedTenantLeavesTheRateOfTheTopicToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.latency = 10 * time.Millisecond
		f.addTenant("flood", 2000, 0)
		f.addTenant("other", 20, 0)
		f.setRate("flood", 1)
		cfg := testConfig()
		cfg.Topics["orders"] = Topic{Rate: policy.Rate{PerSecond: 50}}
		runWorker(t, cfg, f)
		elapse(2 * time.Second)
		require.Equal(t, 20, f.sentBy("other"))
		require.InDelta(t, 2, f.sentBy("flood"), 1)
	})
}

// No statement brings the backlog back, so that this also holds for a rate that a deploy raises.
func TestARemovedRateEnds(t *testing.T) {
	for name, keys := range map[string]int{"unordered": 0, "ordered": 100} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				f.latency = time.Millisecond
				f.addTenant("flood", 1000, keys)
				f.setRate("flood", 1)
				runWorker(t, testConfig(), f)
				elapse(10 * time.Second)
				require.InDelta(t, 10, f.sentBy("flood"), 1)
				f.setRate("flood", 0)
				elapse(maxTurn + 3*time.Second)
				require.Equal(t, 1000, f.sentBy("flood"))
			})
		})
	}
}

// The time between two messages is longer than maxTurn, or does not divide it.
func TestASlowTenantUsesAllOfItsRate(t *testing.T) {
	for _, perSecond := range []float64{0.1, 0.3, 0.7} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeStore()
			f.addTenant("slow", 30, 0)
			f.setRate("slow", perSecond)
			runWorker(t, testConfig(), f)
			elapse(time.Duration(20 / perSecond * float64(time.Second)))
			require.InDelta(t, 20, f.sentBy("slow"), 1, "at %v a second", perSecond)
		})
	}
}

func TestALargeBacklogComesBackOneAfterAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.latency = time.Millisecond
		f.addTenant("flood", 4000, 0)
		f.setRate("flood", 1)
		w := runWorker(t, testConfig(), f)
		elapse(5 * time.Second)
		before := w.Totals().Claimed
		elapse(10 * time.Second)
		require.InEpsilon(t, 10*returnsPerSecond, w.Totals().Claimed-before, 0.05)
	})
}

// Under an old transaction, a claim from the oldest record reads all that has finished since.
func TestRoundsContinueAtTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.add("orders", 50)
		cfg := testConfig()
		cfg.Settings.BatchSize = 10
		cfg.Send = func(_ context.Context, c *store.Claim) (string, error) {
			if c.ID == 50 {
				f.addKeyed("late", 1)
			}
			return "", nil
		}
		round := New(cfg.complete(), f).Rounds()
		for range 5 {
			require.Equal(t, 10, round(t.Context()).Sent)
		}
		for _, r := range f.requests()[1:] {
			require.NotZero(t, r.From)
		}
		require.Equal(t, 1, round(t.Context()).Sent, "an empty round looks at everything again")
		require.Zero(t, round(t.Context()).Claimed)
	})
}

// The hold ends after the claim that it has stopped, and before the caller asks why.
func TestAHoldThatHasJustEndedIsADelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.add("orders", 1)
		f.setLane(store.Lane{
			LaneID: store.LaneID{Topic: "orders"}, Lane: policy.Lane{Reason: policy.HoldRateLimited, Left: time.Second},
		})
		w, began := New(testConfig().complete(), f), time.Now()
		require.Zero(t, w.RunOnce(t.Context()).Claimed)
		elapse(2 * time.Second)
		_, wait := w.Delays(began)
		require.Positive(t, wait)
		held, wait := w.Delays(time.Now())
		require.False(t, held)
		require.Zero(t, wait)
	})
}
