package transport

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

const (
	deadURL    = "https://dead.invalid/private-token"
	healthyURL = "https://healthy.invalid/"
)

// twoEndpoints answers requests without a connection. Those to deadURL hang until it has recovered.
type twoEndpoints struct {
	recovered atomic.Bool
	hung      atomic.Int64
	latency   time.Duration  // of a response
	healthy   chan time.Time // gets the time of each request to healthyURL
}

func (e *twoEndpoints) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.String() == healthyURL {
		e.healthy <- time.Now()
	} else if !e.recovered.Load() {
		e.hung.Add(1)
		<-r.Context().Done()
		return nil, fmt.Errorf("%v: %w", r.URL, r.Context().Err())
	}
	rig.Pass(e.latency)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// behindDeadEndpoint enqueues 200 messages like m for deadURL, and then one of the same tenant for
// healthyURL. It returns their processor, whose requests time out after two seconds.
func behindDeadEndpoint(
	r *rig.Rig, m outbox.Message, topic outbox.TopicConfig, cooldown time.Duration,
) (*outbox.Processor, *twoEndpoints) {
	e := &twoEndpoints{healthy: make(chan time.Time, 1)}
	var err error
	topic.Transport, err = webhook.New(webhook.Config{
		Format: wire.Payload, RoundTripper: e, Timeout: 2 * time.Second, Cooldown: cooldown,
	})
	require.NoError(r, err)
	dead := make([]outbox.Message, 200)
	for i := range dead {
		dead[i] = m
		dead[i].Topic, dead[i].TenantID, dead[i].Recipient = rig.Orders, "acme", deadURL
		if m.OrderingKey != "" {
			dead[i].OrderingKey += fmt.Sprint(i % 100)
		}
	}
	rig.Enqueue(r, r.DB, dead...)
	r.Enqueue(1, outbox.Message{TenantID: "acme", Recipient: healthyURL, OrderingKey: m.OrderingKey})
	var log bytes.Buffer
	r.Cleanup(func() {
		require.Contains(r, log.String(), "timeout")
		require.NotContains(r, log.String(), ".invalid")
	})
	return r.Processor(r.Open(), outbox.ProcessorConfig{
		Topics:    map[string]outbox.TopicConfig{rig.Orders: topic},
		Logger:    slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Backoff:   policy.Backoff{Base: time.Hour},
		ErrorText: func(err error) string { return err.Error() },
	}), e
}

func TestADeadEndpointDelaysOnlyItself(t *testing.T) {
	for name, c := range map[string]struct {
		topic outbox.TopicConfig
		m     outbox.Message
	}{
		"plain":         {},
		"at most once":  {topic: outbox.TopicConfig{AtMostOnce: true}},
		"per tenant":    {topic: outbox.TopicConfig{PerTenant: 5}},
		"ordering keys": {topic: outbox.TopicConfig{OnDead: outbox.OnDeadBlock}, m: outbox.Message{OrderingKey: "k"}},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				p, e := behindDeadEndpoint(r, c.m, c.topic, time.Hour)
				began := time.Now()
				stop := r.Start(p)
				r.Await("the healthy endpoint is called", func() bool {
					rig.Pass(time.Second)
					// The database's clock does not follow, so PerTenant's short delays end here.
					r.Exec("UPDATE outbox SET due_at = now() WHERE due_before_hold IS NOT NULL " +
						"AND status = 'pending' AND last_error_code IS NULL")
					return len(e.healthy) > 0
				})
				require.Less(t, (<-e.healthy).Sub(began), 8*time.Second, "in virtual time")
				stop()
				require.LessOrEqual(t, int(e.hung.Load()), outbox.DefaultConcurrency+2)
				require.EqualValues(t, e.hung.Load(), r.Count("recipient = ? AND attempts > 0", deadURL))
				require.Zero(t, r.Count("status <> 'pending' AND attempts = 0"))
				lanes, err := outbox.Lanes(r.DB)
				require.NoError(t, err)
				require.Empty(t, lanes)
			})
		})
	}
}

func TestProcessAllGetsPastADeadEndpoint(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		p, e := behindDeadEndpoint(r, outbox.Message{}, outbox.TopicConfig{}, time.Hour)
		r.Enqueue(1500, outbox.Message{Recipient: deadURL}) // more than a batch
		r.Exec("UPDATE outbox SET due_at = now() WHERE recipient = ?", healthyURL)
		s := p.ProcessAll(t.Context())
		hung := int(e.hung.Load())
		require.Equal(t, outbox.Summary{Claimed: 1701, Sent: 1, Retried: hung, Held: 1700 - hung}, rig.Counts(s))
		why, err := outbox.Explain(r.DB, 200)
		require.NoError(t, err)
		require.Contains(t, why, "endpoint_down")

		e.recovered.Store(true)
		rig.Pass(time.Hour)
		r.Exec("UPDATE outbox SET due_at = now() WHERE id = 200")
		require.Equal(t, 1, p.ProcessAll(t.Context()).Sent, "the probe")
		r.MakeDue()
		require.Equal(t, 1699, p.ProcessAll(t.Context()).Sent)
	})
}

func TestTheBacklogOfADeadEndpointFails(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		p, e := behindDeadEndpoint(r, outbox.Message{MaxAttempts: 3}, outbox.TopicConfig{}, time.Hour)
		for range 5 {
			r.MakeDue()
			require.Zero(t, p.ProcessAll(t.Context()).Failed, "young messages keep their attempts")
		}
		hung := e.hung.Load()
		r.Exec("UPDATE outbox SET created_at = created_at - interval '5 minutes'")
		for range 3 {
			r.MakeDue()
			p.ProcessAll(t.Context())
		}
		require.Equal(t, 200, r.Count("status = 'failed' AND attempts = 3 AND last_error_code = 'endpoint_down'"))
		require.Equal(t, hung, e.hung.Load(), "without further requests")
		require.EqualValues(t, hung, r.Count("unknown_since IS NOT NULL"))
	})
}

// BenchmarkBehindDeadEndpoint reports how long the message for the healthy endpoint waits.
func BenchmarkBehindDeadEndpoint(b *testing.B) {
	for _, perTenant := range []int{0, 5} {
		for _, cooldown := range []time.Duration{-1, webhook.DefaultCooldown} {
			b.Run(fmt.Sprintf("PerTenant=%d/Cooldown=%v", perTenant, cooldown), func(b *testing.B) {
				var waited time.Duration
				for b.Loop() {
					r := rig.New(b)
					p, e := behindDeadEndpoint(r, outbox.Message{}, outbox.TopicConfig{PerTenant: perTenant}, cooldown)
					began := time.Now()
					stop := r.Start(p)
					waited += (<-e.healthy).Sub(began)
					stop()
				}
				b.ReportMetric(waited.Seconds()/float64(b.N), "s-waited")
			})
		}
	}
}

// The default timeout is longer than the shortest default backoff.
func TestProcessAllGetsPastADeadEndpointWithDefaultSettings(t *testing.T) {
	for _, age := range []string{"0", "1 hour"} { // old messages use an attempt, and are not held
		t.Run(age, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				e := &twoEndpoints{healthy: make(chan time.Time, 1)}
				transport, err := webhook.New(webhook.Config{Format: wire.Payload, RoundTripper: e})
				require.NoError(t, err)
				p := r.Processor(r.Open(), outbox.ProcessorConfig{
					Transports: map[string]outbox.Transport{rig.Orders: transport},
				})
				r.Enqueue(300, outbox.Message{Recipient: deadURL}) // more than a batch
				r.Exec("UPDATE outbox SET created_at = created_at - CAST(? AS interval)", age)
				r.Enqueue(1, outbox.Message{Recipient: healthyURL})
				s := p.ProcessAll(t.Context())
				require.Equal(t, 1, s.Sent, "%+v", rig.Counts(s))
			})
		})
	}
}

// The endpoint has been down for a day, and its messages have one attempt left.
func TestARedriveAfterARecoverySendsEverything(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		p, e := behindDeadEndpoint(r, outbox.Message{}, outbox.TopicConfig{}, time.Minute)
		p.ProcessAll(t.Context())
		r.Exec(`UPDATE outbox SET attempts = max_attempts - 1, created_at = now() - interval '1 day',
			due_at = now() + interval '5 hours' WHERE status = 'pending'`)
		e.latency = time.Second
		e.recovered.Store(true)
		rig.Pass(time.Hour)

		n, err := outbox.Redrive(r.DB, outbox.RedriveOptions{
			Filter: outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}, Many: true},
		})
		require.NoError(t, err)
		require.EqualValues(t, 200, n)
		first := p.ProcessAll(t.Context())
		require.Zero(t, first.Failed+first.Retried)
		r.Exec("UPDATE outbox SET due_at = due_at - interval '1 minute' WHERE status = 'pending'")
		require.Equal(t, 200, first.Sent+p.ProcessAll(t.Context()).Sent, "within a Cooldown")
	})
}
