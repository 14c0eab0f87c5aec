package worker

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// Many topics share a few senders, and each has a backlog. All get equal shares from the beginning:
// ten senders deliver 200 messages a second, so each of 400 topics has one within two seconds.
func TestManyTopicsShareTheSenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topics = 400
		f := newFakeStore()
		cfg := testConfig()
		cfg.Concurrency = 10
		cfg.Claimers = 1
		for n := range topics {
			name := fmt.Sprint("topic ", n)
			cfg.Topics[name] = Topic{}
			f.add(name, 20)
		}
		var mu sync.Mutex
		served := map[string]int{}
		cfg.Send = func(_ context.Context, c *store.Claim) (string, error) {
			<-time.After(50 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			served[c.Topic]++
			return "", nil
		}
		runWorker(t, cfg, f)
		elapse(4 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, topics, len(served))
	})
}

// With one sender, a round takes one message. Both kinds of messages of a topic are claimed.
func TestMessagesWithAndWithoutKeysAlternate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.add("orders", 200)
		f.addOrdered("a", 200)
		cfg := testConfig()
		cfg.Concurrency = 1
		cfg.Topics["orders"] = Topic{AtMostOnce: true}
		cfg.Send = sendFor(10 * time.Millisecond)
		runWorker(t, cfg, f)
		elapse(2 * time.Second)
		ordered := 0
		for _, r := range f.snapshot() {
			if r.status == policy.StatusSent && r.OrderingKey != "" {
				ordered++
			}
		}
		require.Greater(t, ordered, 40)
		require.Less(t, ordered, 160)
	})
}

// The first claim of a round would take all tokens.
func TestMessagesWithAndWithoutKeysShareARate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.add("orders", 200)
		f.addOrdered("a", 200)
		cfg := testConfig()
		cfg.Topics["orders"] = Topic{Rate: policy.Rate{PerSecond: 5, Burst: 1}}
		runWorker(t, cfg, f)
		elapse(20 * time.Second)
		sent := map[bool]int{}
		for _, r := range f.snapshot() {
			if r.status == policy.StatusSent {
				sent[r.OrderingKey != ""]++
			}
		}
		require.Greater(t, sent[true], 30)
		require.Greater(t, sent[false], 30)
	})
}
