package lanes

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

var orders = outbox.Lane{Topic: rig.Orders}

// Four processes share a rate, a pause, a provider's wait and a breaker. internal/worker has the exact
// times on a fake clock; here a slow machine can only lower the counts, which are upper bounds.
func TestProcessesShareTheirLanes(t *testing.T) {
	t.Parallel()
	cluster, err := pgtest.Start(pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(cluster.Stop)
	r, p := rig.NewOn(t, cluster, outbox.Plugin{}), newProvider(t)
	r.Enqueue(5000, outbox.Message{MaxAttempts: 3})
	began := time.Now()
	var kill func()
	for range 4 {
		kill = startWorker(r, p, outbox.TopicConfig{
			Rate:    policy.Rate{PerSecond: 200},
			Breaker: policy.Breaker{Failures: 5, Cooldown: time.Second, MaxCooldown: time.Second},
		})
	}
	delivers := func() {
		p.answers(nil)
		sent := r.Count("status = 'sent'")
		r.Await("delivery", func() bool { return held(r) == "" && r.Count("status = 'sent'") > sent+200 })
	}
	delivers()
	require.LessOrEqual(t, float64(p.since(began)), 20+200*time.Since(began).Seconds(), "the burst and the rate")

	require.NoError(t, outbox.Pause(r.DB, orders, outbox.PauseOptions{}))
	rig.Pass(poll)
	r.Await("the claims are released", func() bool { return r.Count("status = 'processing'") == 0 })
	paused := time.Now()
	rig.Pass(2 * poll)
	require.Zero(t, p.since(paused))
	require.Zero(t, r.Count("status = 'pending' AND history IS NULL AND (attempts > 0 OR due_at <> created_at)"))
	kill()
	_, err = outbox.Resume(r.DB, orders)
	require.NoError(t, err)
	delivers()

	p.answers(tooMany)
	requireOneProbeASecond(r, p, policy.HoldRateLimited)
	require.Zero(t, r.Count("last_error_category = 'rate_limited' AND status = 'pending' AND attempts > 0"))
	delivers()

	p.answers(down)
	requireOneProbeASecond(r, p, policy.HoldBreakerOpen)
	require.NoError(t, cluster.Restart())
	r.DB = r.Open()
	require.Equal(t, policy.HoldBreakerOpen, held(r))
	delivers()
	require.Zero(t, r.Count("status = 'failed'"))
}

func requireOneProbeASecond(r *rig.Rig, p *provider, reason policy.HoldReason) {
	r.Helper()
	r.Await("the hold", func() bool { return held(r) == reason })
	// A claim that began before the hold may not have committed yet, and its process learns of the
	// hold only at its next poll.
	rig.Pass(poll)
	r.Await("the claims are released", func() bool { return r.Count("status = 'processing'") == 0 })
	quiet := time.Now()
	r.Await("three probes", func() bool { return p.since(quiet) >= 3 })
	require.LessOrEqual(r, float64(p.since(quiet)), 2+time.Since(quiet).Seconds(), "by all processes together")
}

// held is the reason for which the topic is held.
func held(r *rig.Rig) policy.HoldReason {
	r.Helper()
	lanes, err := outbox.Lanes(r.DB)
	require.NoError(r, err)
	if len(lanes) == 0 {
		return ""
	}
	return lanes[0].Reason
}
