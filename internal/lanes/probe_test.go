package lanes

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestTheProbeIsTheMessageLeastLikeTheFailingOnes(t *testing.T) {
	now, earlier := time.Now(), time.Now().Add(-time.Minute)
	topic, acme := store.LaneID{Topic: "email"}, store.LaneID{Topic: "email", Tenant: "acme"}
	for name, c := range map[string]struct {
		lane   store.LaneID
		change func(cs []store.Candidate)
		want   int64
	}{
		"the newest":        {topic, func([]store.Candidate) {}, 9},
		"not yet failed":    {topic, func(cs []store.Candidate) { cs[9].Failures = 1 }, 8},
		"of another type":   {topic, func(cs []store.Candidate) { cs[4].TypeFailed = time.Time{} }, 4},
		"of another tenant": {topic, func(cs []store.Candidate) { cs[3].TenantFailed = earlier }, 3},
		"of both": {topic, func(cs []store.Candidate) {
			cs[2].TypeFailed, cs[2].TenantFailed, cs[5].TypeFailed = earlier, earlier, time.Time{}
		}, 2},
		"of the lane": {acme, func(cs []store.Candidate) { cs[9].TenantID = "bolt" }, 8},
		"not paused": {topic, func(cs []store.Candidate) {
			cs[9].TenantID, cs[8].Type = "paused", "paused"
		}, 7},
	} {
		candidates := make([]store.Candidate, 10)
		for i := range candidates {
			candidates[i] = store.Candidate{ID: int64(i), TenantID: "acme", Type: "report", TypeFailed: now, TenantFailed: now}
		}
		c.change(candidates)
		k := New(Config{})
		k.learn(time.Now(), []store.Lane{
			{LaneID: store.LaneID{Topic: "email", Tenant: "paused"}, PausedFor: time.Hour},
			{LaneID: store.LaneID{Topic: "email", Type: "paused"}, PausedFor: time.Hour},
		})
		probes := k.ChooseProbes([]store.LaneID{c.lane}, candidates)
		require.Equal(t, []store.Candidate{candidates[c.want]}, probes, name)
	}
}

func TestAProbeIsChosenOnceForEachCooldown(t *testing.T) {
	k := New(Config{})
	needed := func(fence string, state policy.Lane) int {
		k.learn(time.Now(), []store.Lane{{LaneID: store.LaneID{Topic: "email"}, Fence: fence, Lane: state}})
		return len(k.NeedProbes("email"))
	}
	open := policy.HoldBreakerOpen
	require.Zero(t, needed("a", policy.Lane{Reason: open, Opened: 1, Left: time.Hour}))
	require.Equal(t, 1, needed("a", policy.Lane{Reason: open, Opened: 1}))
	require.Zero(t, needed("a", policy.Lane{Reason: open, Opened: 1}))
	require.Equal(t, 1, needed("b", policy.Lane{Reason: open, Opened: 2}))
	require.Zero(t, needed("c", policy.Lane{Reason: open, Opened: ordinaryProbe}))
	require.Zero(t, needed("d", policy.Lane{Reason: policy.HoldRateLimited}))
}

func TestMessagesUnlikeTheFailingOnesFollowASuccessfulProbe(t *testing.T) {
	candidates, now := make([]store.Candidate, 20), time.Now()
	for i := range candidates {
		candidates[i] = store.Candidate{ID: int64(i), TypeFailed: now, TenantFailed: now}
	}
	for _, i := range []int{3, 4, 5} {
		candidates[i].TypeFailed = time.Time{}
	}
	k, topic := New(Config{}), store.LaneID{Topic: "email"}
	k.learn(time.Now(), []store.Lane{{LaneID: topic, Lane: policy.Lane{Reason: policy.HoldBreakerOpen}}})
	require.Equal(t, candidates[5:6], k.ChooseProbes([]store.LaneID{topic}, candidates))
	require.Empty(t, k.AfterProbe("email", 10), "while the breaker is open")
	k.learn(time.Now(), nil)
	require.Equal(t, candidates[3:4], k.AfterProbe("email", 1))
	require.Equal(t, candidates[4:5], k.AfterProbe("email", 10))
	require.Empty(t, k.AfterProbe("email", 10))
}
