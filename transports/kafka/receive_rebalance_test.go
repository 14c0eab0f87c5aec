package kafka_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newInterruptedGroup starts a member whose two handlers are running. One finishes soon after
// begin is called. The other waits for the end of its context, and then rejects its event, once.
func newInterruptedGroup(t *testing.T) (g *group, begin, stop func()) {
	// Only the revocation commits.
	g = newGroup(t, kgo.AutoCommitInterval(time.Hour), kgo.Balancers(kgo.RangeBalancer()))
	g.cfg.Concurrency = 2
	g.publish(0, "finishes", "follows")
	g.publish(1, "hangs")
	begun, begin := context.WithCancel(t.Context())
	var interrupted atomic.Bool
	stop = g.join(func(ctx context.Context, d outbox.Delivery) (string, error) {
		switch {
		case d.MessageID == "finishes":
			<-begun.Done()
			time.Sleep(500 * time.Millisecond) // several heartbeats, so the member has noticed
			return "", ctx.Err()
		case d.MessageID == "hangs" && !interrupted.Swap(true):
			<-ctx.Done()
			return "", policy.Failure{Category: policy.CategoryRejected}
		}
		return "", nil
	})
	g.awaitCall("finishes")
	g.awaitCall("hangs")
	return g, begin, stop
}

func TestAStopCommitsAFinishedHandlerAndGivesAnInterruptedOneNoVerdict(t *testing.T) {
	t.Parallel()
	g, begin, stop := newInterruptedGroup(t)
	begin()
	stop()
	require.EqualValues(t, 1+len(g.calls.with("follows")), g.committed()[0])
	require.Zero(t, g.committed()[1])
	require.Empty(t, g.log.with("outbox: event"))
	require.Empty(t, g.broker.GroupInfo(g.cfg.Group).Members, "the member has left")
}

func TestARebalanceCommitsAFinishedHandlerAndGivesAnInterruptedOneNoVerdict(t *testing.T) {
	t.Parallel()
	g, begin, stop := newInterruptedGroup(t)
	g.rebalance()
	g.await("the rebalance begins", func() bool { return g.broker.GroupInfo(g.cfg.Group).State != "Stable" })
	begin()
	g.await("the interrupted event arrives again", func() bool { return len(g.calls.with("hangs")) == 2 })
	g.awaitCall("follows")
	stop()
	require.Equal(t, offsets{0: 2, 1: 1}, g.committed())
	require.Len(t, g.calls.with("finishes"), 1)
	require.Empty(t, g.log.with("outbox: event"))
}

// failsUntil returns a handler that fails for the message "stuck" until it is fixed.
func failsUntil(fixed *atomic.Bool) outbox.TransportFunc {
	return func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.MessageID == "stuck" && !fixed.Load() {
			return "", errors.New(private)
		}
		return "", nil
	}
}

func TestAPauseDoesNotOutlastTheAssignment(t *testing.T) {
	t.Parallel()
	for name, reassign := range map[string]func(*group){
		"revoked": func(g *group) {
			g.rebalance()
			g.awaitMembers(2)
		},
		"lost": func(g *group) {
			g.broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.IllegalGeneration})
			g.awaitLog("ILLEGAL_GENERATION")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, kgo.Balancers(kgo.RangeBalancer()))
			g.publish(0, "stuck")
			end := 1 + g.overfill(0)
			var fixed atomic.Bool
			g.join(failsUntil(&fixed))
			g.await("a pause", func() bool { return len(g.paused()) > 0 })
			reassign(g)
			fixed.Store(true)
			g.awaitCommitted(offsets{0: end})
			require.Len(t, g.calls.with("large"), int(end-1), "the records of the old assignment are dropped")
		})
	}
}

func TestAGroupThatStartsAtTheEndKeepsAFailingFirstRecord(t *testing.T) {
	t.Parallel()
	g := newGroup(t, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()), kgo.AutoCommitInterval(time.Hour))
	g.publish(0, "old")
	var fetching, fixed atomic.Bool
	g.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetching.Store(true)
		return nil, nil, false
	})
	stop := g.join(failsUntil(&fixed))
	g.await("the member has found the end", fetching.Load)
	g.publish(0, "stuck")
	g.awaitLog("outbox: event failed; will retry")
	stop()
	require.Equal(t, offsets{0: 1}, g.committed())

	fixed.Store(true)
	attempts := len(g.calls.with("stuck"))
	g.publish(0, "next")
	g.join(failsUntil(&fixed))
	g.awaitCall("next")
	require.Equal(t, []string{"stuck", "next"}, g.calls.with("")[attempts:])
}
