package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/wakeup"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// With a long PollInterval, programs rely on the rounds after a wake-up for more than its own
// message. These tests have a PollInterval of an hour, so only those rounds can pass them.

const ms = time.Millisecond

// office is an application whose processors have one pool for orders and one for mail.
type office struct {
	*fakeStore
	notifier wakeup.Notifier
	key      string // of its messages, unless a letter has another
}

// letter is a message of an office.
type letter struct {
	topic, key string
	delay      time.Duration
}

// inOffices runs a test with one and with several processors, with and without ordering keys.
func inOffices(t *testing.T, configure func(*Config), test func(*testing.T, *office)) {
	for _, processors := range []int{1, 3} {
		for _, key := range []string{"", "a"} {
			t.Run(fmt.Sprintf("%d processors, key %q", processors, key), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					test(t, openOffice(t, processors, key, configure))
				})
			})
		}
	}
}

func openOffice(t *testing.T, processors int, key string, configure func(*Config)) *office {
	o := &office{fakeStore: newFakeStore(), key: key}
	cfg := testConfig()
	cfg.PollInterval = time.Hour
	cfg.Topics["mail"] = Topic{Concurrency: 1}
	if configure != nil {
		configure(&cfg)
	}
	cfg = cfg.complete()
	// The first poll sees these, so the processors know whether the topics have keys.
	o.insert(time.Now().Add(time.Hour), letter{topic: "orders"}, letter{topic: "mail"})
	for range processors {
		t.Cleanup(o.notifier.Join(runWorker(t, cfg, o.fakeStore).Worker))
	}
	elapse(time.Second)
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.records)
	return o
}

// enqueue enqueues letters in a transaction that commits after the given time.
func (o *office) enqueue(commit time.Duration, letters ...letter) {
	now := time.Now()
	o.notifier.Enqueued(nil, nil)
	time.AfterFunc(commit, func() { o.insert(now, letters...) })
}

// insert commits letters without a wake-up.
func (o *office) insert(enqueued time.Time, letters ...letter) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, l := range letters {
		id := int64(len(o.records) + 1)
		o.records[id] = &fakeRecord{status: policy.StatusPending, Claim: store.Claim{
			ID: id, Topic: l.topic, OrderingKey: cmp.Or(l.key, o.key), MaxAttempts: 20,
			DueAt: enqueued.Add(l.delay),
		}}
	}
}

func (o *office) sendsWithin(t *testing.T, d time.Duration, messages int) {
	t.Helper()
	elapse(d)
	require.Equal(t, messages, o.count(policy.StatusSent), "after %v", d)
}

// failingAtFirst returns a transport whose first calls fail.
func failingAtFirst(
	calls int64, takes time.Duration, err error,
) func(context.Context, *store.Claim) (string, error) {
	var called atomic.Int64
	return func(context.Context, *store.Claim) (string, error) {
		passTime(takes)
		if called.Add(1) <= calls {
			return "", err
		}
		return "", nil
	}
}

func TestRoundsFindRetries(t *testing.T) {
	throttled := &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: ms}
	for name, c := range map[string]struct {
		failures               int64
		err                    error
		takes, backoff, within time.Duration
	}{
		"one short backoff":   {1, errDown, 0, ms, 5 * ms},
		"nine short backoffs": {9, errDown, 0, ms, 1300 * ms},
		"longer backoffs":     {3, errDown, 0, 50 * ms, 700 * ms},
		"a slow transport":    {4, errDown, 30 * ms, ms, 700 * ms},
		"short RetryAfters":   {9, &policy.Failure{RetryAfter: 2 * ms}, 0, ms, 1300 * ms},
		"a short hold":        {1, throttled, 0, time.Minute, 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inOffices(t, func(cfg *Config) {
				cfg.Send = failingAtFirst(c.failures, c.takes, c.err)
				cfg.Settings.Topics["orders"] = TopicSettings{
					Timeout: time.Second,
					Backoff: policy.Backoff{Base: c.backoff, Max: c.backoff}.WithDefaults(),
				}
			}, func(t *testing.T, o *office) {
				o.enqueue(ms/2, letter{topic: "orders"})
				o.sendsWithin(t, c.within, 1)
			})
		})
	}
}

func TestRoundsFindADelayedMessage(t *testing.T) {
	for _, delay := range []time.Duration{3 * ms, 30 * ms, 5 * time.Second} {
		inOffices(t, nil, func(t *testing.T, o *office) {
			o.enqueue(ms, letter{topic: "orders", delay: delay})
			o.sendsWithin(t, 2*delay, 1)

			elapse(time.Minute)
			o.enqueue(ms, letter{topic: "orders", key: o.key + o.key},
				letter{topic: "orders", delay: delay}, letter{topic: "mail", delay: delay})
			o.sendsWithin(t, 2*delay+20*ms, 4)
		})
	}
}

func TestRoundsFindTheNextMessageOfAKey(t *testing.T) {
	inOffices(t, func(cfg *Config) {
		cfg.Send = sendFor(10 * ms)
		cfg.Topics["orders"] = Topic{AtMostOnce: true} // each needs a claim of its own
	}, func(t *testing.T, o *office) {
		o.enqueue(ms, slices.Repeat([]letter{{topic: "orders", key: "a"}}, 20)...)
		o.sendsWithin(t, 300*ms, 20)
	})
}

func TestRoundsFindTheFirstKeyOfATopicBesideAnotherMessage(t *testing.T) {
	inOffices(t, nil, func(t *testing.T, o *office) {
		o.enqueue(ms, letter{topic: "orders"}, letter{topic: "orders", key: "b"})
		o.sendsWithin(t, 100*ms, 2)
	})
}

func TestRoundsFindASlowerTransaction(t *testing.T) {
	for _, commit := range []time.Duration{4 * ms, 40 * ms, 4 * time.Second} {
		for _, topic := range []string{"orders", "mail"} {
			inOffices(t, nil, func(t *testing.T, o *office) {
				o.enqueue(ms, letter{topic: "orders"})
				o.enqueue(commit, letter{topic: topic}) // they share a wake-up
				o.sendsWithin(t, 2*commit+20*ms, 2)

				elapse(time.Minute)
				o.enqueue(2*ms, letter{topic: "orders"})
				elapse(ms)
				o.enqueue(commit, letter{topic: topic})
				o.sendsWithin(t, 2*commit+2*ms, 4)
			})
		}
	}
}

func TestRoundsAreNotMisledByAMessageThatWasWaiting(t *testing.T) {
	inOffices(t, nil, func(t *testing.T, o *office) {
		o.insert(time.Now(), letter{topic: "orders"}) // by a process that wakes nobody
		elapse(100 * ms)
		o.enqueue(2*ms, letter{topic: "orders"})
		o.sendsWithin(t, 4*ms, 2)
	})
}

func TestRoundsOfAllPoolsSeeTheSameCommit(t *testing.T) {
	inOffices(t, nil, func(t *testing.T, o *office) {
		o.enqueue(ms/10, letter{topic: "orders"})
		o.enqueue(ms/4+1, letter{topic: "mail"}) // as if its pool had looked a moment earlier
		o.sendsWithin(t, ms, 2)
	})
}

func TestRoundsComeBeforeAShortPollInterval(t *testing.T) {
	inOffices(t, func(cfg *Config) { cfg.PollInterval = 15 * ms }, func(t *testing.T, o *office) {
		o.enqueue(ms, letter{topic: "orders"})
		o.enqueue(3*ms, letter{topic: "orders"})
		o.sendsWithin(t, 6*ms, 2)
	})
}

func TestAWakeUpFindsMessagesAfterAShortPause(t *testing.T) {
	inOffices(t, nil, func(t *testing.T, o *office) {
		o.pause("orders", 24*time.Hour)
		o.enqueue(ms, letter{topic: "orders"})
		elapse(time.Minute)
		o.resume("orders")
		o.enqueue(ms, letter{topic: "orders"})
		elapse(100 * ms)
		require.Equal(t, 2, o.count(policy.StatusSent))
	})
}
