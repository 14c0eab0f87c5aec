package mix

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// deliverResets runs a processor until the test ends. It returns a function that enqueues a
// password reset and reports how long that took to arrive, or a minute if it has not by then.
func deliverResets(t *testing.T, db *gorm.DB, cfg outbox.TopicConfig) func() time.Duration {
	reset := outbox.Message{Topic: topic, Type: "reset", TenantID: "quiet"}
	arrived := make(chan struct{}, 1)
	cfg.Transport = outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.Type == reset.Type {
			arrived <- struct{}{}
		}
		return "", nil
	})
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{topic: cfg}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = p.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return func() time.Duration {
		rig.Enqueue(t, db, reset)
		enqueued := time.Now()
		select {
		case <-arrived:
		case <-time.After(time.Minute):
		}
		return time.Since(enqueued)
	}
}

// With AtMostOnce, a claim takes no more messages than there are senders.
func TestASlowedTenantLeavesSlowClaimsToOthers(t *testing.T) {
	onEachEngine(t, config{SlowTable: true}, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, outbox.SetRate(db, outbox.TenantRate{Topic: topic, TenantID: "noisy", PerSecond: 0.1}))
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: topic, TenantID: "noisy"}}, 60)...)
		wait := deliverResets(t, db, outbox.TopicConfig{AtMostOnce: true, Concurrency: 2})
		wait() // behind the whole backlog, which has not been postponed yet
		time.Sleep(20 * time.Second)
		for range 3 {
			require.Less(t, wait(), 5*time.Second)
		}
	})
}

// The reminder makes every round also look for messages with ordering keys, and find none.
func TestExpiredMessagesAreSkippedQuicklyBesideAnOrderingKey(t *testing.T) {
	onEachEngine(t, config{}, func(t *testing.T, db *gorm.DB) {
		stale := outbox.Message{Topic: topic, ExpiresAt: time.Now().Add(time.Minute)}
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{stale}, 300)...)
		rig.Enqueue(t, db, outbox.Message{Topic: topic, Type: "reminder", OrderingKey: "7", Delay: time.Hour})
		time.Sleep(2 * time.Minute)
		wait := deliverResets(t, db, outbox.TopicConfig{Rate: policy.Rate{PerSecond: 1}})
		require.Less(t, wait(), 3*time.Second)
	})
}

// The rate is removed while the backlog is claimed, and waits to be postponed behind a slow send.
func TestARemovedRateAlsoFreesClaimedMessages(t *testing.T) {
	onEachEngine(t, config{}, func(t *testing.T, db *gorm.DB) {
		rate := outbox.TenantRate{Topic: topic, TenantID: "noisy", PerSecond: 0.01}
		require.NoError(t, outbox.SetRate(db, rate))
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: topic, TenantID: "noisy"}}, 10)...)
		sending := make(chan struct{})
		firstIsSlow := sync.OnceFunc(func() {
			close(sending)
			time.Sleep(time.Second)
		})
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{
				topic: outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
					firstIsSlow()
					return "", nil
				}),
			},
			Concurrency: 1, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		round := make(chan outbox.Summary)
		go func() { round <- p.ProcessOnce(t.Context()) }()
		<-sending
		rate.PerSecond = 0
		require.NoError(t, outbox.SetRate(db, rate))
		require.Equal(t, 1, (<-round).Sent)
		require.Equal(t, 9, p.ProcessOnce(t.Context()).Sent)
	})
}
