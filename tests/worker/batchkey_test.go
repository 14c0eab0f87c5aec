package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// keyedProvider knows a repeat by the key of its call. Its first answer to each key is lost.
type keyedProvider struct {
	mu        sync.Mutex
	keys      map[string]bool
	delivered int
}

func (p *keyedProvider) send(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if key := outbox.BatchKey(ds); !p.keys[key] {
		p.keys[key] = true
		p.delivered += len(ds)
		return nil, &policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true}
	}
	return make([]outbox.BatchResult, len(ds)), nil
}

type keyedCase struct {
	plugin  outbox.Plugin
	topic   outbox.TopicConfig
	group   func(outbox.Delivery) string
	ordered bool
	calls   int // with different keys
}

// run loses the answers for 24 messages. Their retries are claimed in fewer than a call had.
func (c keyedCase) run(t *testing.T, db *gorm.DB) {
	provider := &keyedProvider{keys: map[string]bool{}}
	cfg := outbox.BatchConfig{Size: 10, Group: c.group, Keyed: true}
	c.topic.Transport = batched(t, cfg, provider.send).Transport
	processor := func(batchSize int) *outbox.Processor {
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Topics: orders(c.topic), BatchSize: batchSize,
			Backoff: policy.Backoff{Base: 200 * time.Millisecond, Max: 200 * time.Millisecond},
		})
		require.NoError(t, err)
		return p
	}
	ms := make([]outbox.Message, 24)
	for i := range ms {
		ms[i] = outbox.Message{Topic: rig.Orders, TenantID: fmt.Sprint(i % 2)}
		if c.ordered {
			ms[i].OrderingKey = fmt.Sprint(i)
		}
	}
	rig.Enqueue(t, db, ms...)
	processor(len(ms)).ProcessOnce(t.Context())
	again := processor(4)
	rig.Await(t, "all sent", func() bool {
		again.ProcessOnce(t.Context())
		return again.Totals().Sent == len(ms)
	})
	require.Equal(t, len(ms), provider.delivered, "each once")
	require.Len(t, provider.keys, c.calls)
}

func TestAKeyedCallIsRepeatedWhole(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, keyedCase{calls: 3}.run)
}

func TestNoSettingChangesTheKeyOfACall(t *testing.T) {
	t.Parallel()
	breaker := policy.Breaker{Failures: 3, Cooldown: time.Second}
	for name, c := range map[string]keyedCase{
		"Group":         {group: func(d outbox.Delivery) string { return d.TenantID }, calls: 4},
		"Breaker":       {topic: outbox.TopicConfig{Breaker: breaker}, calls: 3},
		"Fair":          {plugin: outbox.Plugin{Fair: true}, calls: 24},
		"PerTenant":     {topic: outbox.TopicConfig{PerTenant: 5}, calls: 24},
		"Rate":          {topic: outbox.TopicConfig{Rate: policy.Rate{PerSecond: 100}}, calls: 24},
		"ordering keys": {ordered: true, calls: 24},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.run(t, rig.NewOn(t, rig.Cluster(t), c.plugin).DB)
		})
	}
}

// The time ends in the search for the message at fault. Nothing was sent, and nobody is to blame.
func TestHalvesOfABatchAreNotStartedAfterItsTimeout(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	transport := batched(t, outbox.BatchConfig{Size: 4},
		func(ctx context.Context, _ []outbox.Delivery) ([]outbox.BatchResult, error) {
			require.NoError(t, ctx.Err())
			end()
			return nil, &policy.Failure{Category: policy.CategoryRejected}
		}).Transport.(interface {
		SendBatch(context.Context, []outbox.Delivery) []outbox.BatchResult
	})
	results := transport.SendBatch(ctx, make([]outbox.Delivery, 4))
	require.Len(t, results, 4)
	for _, r := range results {
		var f *policy.Failure
		require.True(t, errors.As(policy.TimedOut(r.Err), &f))
		require.Equal(t, policy.Transient, policy.Classify(f))
		require.False(t, f.OutcomeUnknown)
	}
}

// Calls whose messages have the same message ids must not look like repeats of each other. A
// message that is replaced after its answer was lost does not lend its key to the next one.
func TestKeyedCallsWithSharedIDsAndReplace(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	provider := &keyedProvider{keys: map[string]bool{}}
	topic := batched(t, outbox.BatchConfig{Size: 2, Keyed: true}, provider.send)
	p := r.Processor(r.Open(), outbox.ProcessorConfig{
		Topics: orders(topic), Backoff: policy.Backoff{Base: time.Hour, Max: time.Hour},
	})
	m := outbox.Message{MessageID: "8a59f4f5-d4a5-4f9f-835f-a0a58f99e2f2"}
	for i := range 6 {
		m.IdempotencyKey = fmt.Sprint(i)
		if i >= 4 {
			m.OrderingKey, m.Replace = "price", true
		}
		r.Enqueue(1, m)
		if i >= 3 {
			require.Zero(t, p.ProcessOnce(t.Context()).Sent)
		}
	}
	require.Equal(t, 6, provider.delivered)
	r.MakeDue()
	require.Equal(t, 5, p.ProcessAll(t.Context()).Sent)
	require.Equal(t, 6, provider.delivered, "each once")
	require.Equal(t, 1, r.Count("last_error_code = 'replaced' AND idempotency_key = '4'"))
}
