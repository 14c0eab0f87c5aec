package mix

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// These situations need the default backoff and cooldown, and so minutes or hours of virtual time.

// onEachEngine runs a test in virtual time.
func onEachEngine(t *testing.T, c config, test func(t *testing.T, db *gorm.DB)) {
	for _, name := range virtual.Engines {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, dsn := c, virtual.Create(t, name)
			c.Engine = name
			synctest.Test(t, func(t *testing.T) {
				db, _ := c.connect(openDatabase(t, c, dsn))
				test(t, db)
			})
		})
	}
}

// runJobs starts a new processor each minute, as a Kubernetes CronJob does, until all password
// resets are sent. It returns the number of jobs.
func runJobs(t *testing.T, db *gorm.DB, cfg outbox.TopicConfig, between func()) (jobs int) {
	for rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE type = 'reset' AND status <> 'sent'") > 0 && jobs < 30 {
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{topic: cfg}, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		require.Zero(t, p.ProcessAll(t.Context()).Errors)
		jobs++
		between()
		time.Sleep(time.Minute)
	}
	return jobs
}

// newsletter returns 100 messages with password resets at the given places.
func newsletter(keys bool, resets ...int) []outbox.Message {
	ms := make([]outbox.Message, 100)
	for i := range ms {
		ms[i] = outbox.Message{Topic: topic, Type: backlogType, TenantID: "acme"}
		if slices.Contains(resets, i) {
			ms[i].Type = "reset"
		}
		if keys {
			ms[i].OrderingKey = fmt.Sprintf("reader-%03d", i)
		}
	}
	return ms
}

// Nothing else is enqueued, and the resets are neither the oldest messages nor the newest.
func TestResetsPassABreakerThatANewsletterOpens(t *testing.T) {
	for name, c := range map[string]struct {
		config
		scope policy.Scope
	}{
		"plain": {}, "fair": {config: config{Fair: true}}, "ordered": {config: config{Keys: true}},
		"of a tenant": {scope: policy.ScopeTenant},
	} {
		t.Run(name, func(t *testing.T) {
			onEachEngine(t, c.config, func(t *testing.T, db *gorm.DB) {
				resets := []int{70, 75, 80, 85}
				if c.scope == policy.ScopeTenant {
					resets = resets[:1]
				}
				rig.Enqueue(t, db, newsletter(c.Keys, resets...)...)
				jobs := runJobs(t, db, outbox.TopicConfig{
					Breaker: policy.Breaker{Failures: 5}, Concurrency: 4,
					Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
						if time.Sleep(time.Second); d.Type == backlogType {
							return "", &policy.Failure{Category: policy.CategoryNetwork, Code: "500", Scope: c.scope}
						}
						return "", nil
					}),
				}, func() {})
				require.Equal(t, 2, jobs, "the first opens the breaker")
			})
		})
	}
}

// newsletterFails returns a transport whose calls fail as a whole if they contain the newsletter.
// Other calls take a second, so they are accepted only after a batch beside them has failed.
func newsletterFails(t *testing.T) outbox.Transport {
	transport, err := outbox.Batch(outbox.BatchConfig{Size: 100},
		func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			if slices.ContainsFunc(ds, func(d outbox.Delivery) bool { return d.Type == backlogType }) {
				return nil, errors.New("cannot encode the payload")
			}
			time.Sleep(time.Second)
			return make([]outbox.BatchResult, len(ds)), nil
		})
	require.NoError(t, err)
	return transport
}

// A job knows from the counts of earlier jobs that the provider works.
func TestJobsFindTheGoodMessagesInABatchOfBadOnes(t *testing.T) {
	onEachEngine(t, config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, newsletter(false, 7, 42)...)
		jobs := runJobs(t, db, outbox.TopicConfig{Transport: newsletterFails(t)}, func() {
			rig.Enqueue(t, db, outbox.Message{Topic: topic, Type: "receipt"})
		})
		require.LessOrEqual(t, jobs, 12, "by the fifth attempt")
	})
}

// The worker remembers which messages should follow a successful probe, and a pause postpones them.
func TestResumeFindsMessagesThatWerePausedAfterAnOutage(t *testing.T) {
	c, dsn := config{Engine: "sqlite"}, virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := c.connect(openDatabase(t, c, dsn))
		ms := slices.Repeat(newsletter(false), 3)
		for i := range ms {
			if i%4 != 3 {
				ms[i].Type = "reset"
			}
		}
		rig.Enqueue(t, db, ms...)
		recovers := time.Now().Add(time.Minute)
		accepted := make(chan struct{}, len(ms))
		send := func(context.Context, outbox.Delivery) (string, error) {
			if time.Now().Before(recovers) {
				return "", policy.Failure{Category: policy.CategoryNetwork}
			}
			accepted <- struct{}{}
			return "", nil
		}
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{topic: {
				Transport: outbox.TransportFunc(send),
				Breaker:   policy.Breaker{Failures: 5}, Rate: policy.Rate{PerSecond: 5},
			}},
			Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = p.Run(ctx) })
		defer running.Wait()
		defer cancel()

		<-accepted
		lane := outbox.Lane{Topic: topic, Type: backlogType}
		require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
		time.Sleep(time.Minute)
		_, err = outbox.Resume(db, lane)
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.Len(t, accepted, len(ms)-1)
	})
}

// The good messages pile up during each cooldown, so the failing ones become the rare ones.
func TestResetsPassABreakerThatARareTypeOpens(t *testing.T) {
	onEachEngine(t, config{}, func(t *testing.T, db *gorm.DB) {
		ms := newsletter(false)
		for i := 20; i < len(ms); i++ {
			ms[i].Type = "reset"
		}
		rig.Enqueue(t, db, ms...)
		jobs := runJobs(t, db, outbox.TopicConfig{
			Breaker: policy.Breaker{Failures: 5}, Concurrency: 4,
			Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
				if time.Sleep(time.Second); d.Type == backlogType {
					return "", &policy.Failure{Category: policy.CategoryNetwork, Code: "500"}
				}
				return "", nil
			}),
		}, func() {})
		require.Equal(t, 2, jobs, "the first opens the breaker")
	})
}

// The newsletter has more messages than a worker reads to choose a probe. Its tenant and its keys
// sort before those of the reset.
func TestAResetPassesABreakerThatAVeryLargeNewsletterOpens(t *testing.T) {
	rig.Long(t, "a large table")
	for name, c := range map[string]config{"fair": {Fair: true}, "ordered": {Keys: true}} {
		t.Run(name, func(t *testing.T) {
			onEachEngine(t, c, func(t *testing.T, db *gorm.DB) {
				ms := make([]outbox.Message, 10_500)
				for i := range ms {
					ms[i] = outbox.Message{Topic: topic, Type: backlogType, TenantID: "acme"}
					if c.Keys {
						ms[i].OrderingKey = fmt.Sprintf("reader-%05d", i)
					}
				}
				reset := outbox.Message{Topic: topic, Type: "reset", TenantID: "acme"}
				if c.Keys {
					reset.OrderingKey = "user-1"
				}
				ms[10_300] = reset
				for part := range slices.Chunk(ms, 500) {
					rig.Enqueue(t, db, part...)
					time.Sleep(time.Second)
				}
				jobs := runJobs(t, db, outbox.TopicConfig{
					Breaker: policy.Breaker{Failures: 5}, Concurrency: 4,
					Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
						if time.Sleep(time.Second); d.Type == backlogType {
							return "", &policy.Failure{Category: policy.CategoryNetwork, Code: "500"}
						}
						return "", nil
					}),
				}, func() {})
				require.Equal(t, 2, jobs, "the first opens the breaker")
			})
		})
	}
}

// With AtMostOnce, each message of a key needs a claim of its own, so the job is idle between them.
func TestOneJobDeliversTheWholeBacklogOfAKey(t *testing.T) {
	c, dsn := config{Engine: "sqlite", Fair: true}, virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := c.connect(openDatabase(t, c, dsn))
		for callTime := time.Millisecond; callTime <= 20*time.Millisecond; callTime += time.Millisecond {
			m := outbox.Message{Topic: topic, TenantID: "acme", OrderingKey: "list"}
			rig.Enqueue(t, db, slices.Repeat([]outbox.Message{m}, 10)...)
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{otherTopic: outbox.TransportFunc(rig.Accept)},
				Topics: map[string]outbox.TopicConfig{topic: {
					AtMostOnce: true,
					Transport: outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
						time.Sleep(callTime)
						return "", nil
					}),
				}},
				Logger: slog.New(slog.DiscardHandler),
			})
			require.NoError(t, err)
			require.Equal(t, 10, p.ProcessAll(t.Context()).Sent, callTime)
		}
	})
}
