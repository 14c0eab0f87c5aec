package amqp_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/gorm-outbox/outbox/transports/wire"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	code := m.Run()
	if shared != nil {
		shared.Remove()
	}
	if err := goleak.Find(); err != nil && code == 0 {
		println(err.Error())
		code = 1
	}
	os.Exit(code)
}

var order = outbox.Delivery{
	ID: 7, Topic: "orders", Type: "order.created.v1", TenantID: "shop", Recipient: "ana@example.test",
	Payload: json.RawMessage(`{"note":"for Ana only"}`), Headers: map[string]string{"traceparent": "00-1-2-01"},
	MessageID: "0190b5a4-7c1e-7d2a-8b00-1f2e3d4c5b6a", ProviderKey: "shop:order-7", Attempt: 1, MaxAttempts: 8,
	EnqueuedAt: time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC),
}

func newTransport(t testing.TB, cfg amqp.Config) *amqp.Transport {
	t.Helper()
	transport, err := amqp.New(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, transport.Close()) })
	return transport
}

func TestContract(t *testing.T) {
	testContract(t, amqp.DefaultChannels, func(transport *amqp.Transport) outbox.Transport { return transport })
}

func TestContractOfBatches(t *testing.T) {
	// With one channel, a fault meets the batch, and not the opening of another channel.
	testContract(t, 1, func(transport *amqp.Transport) outbox.Transport {
		batch, err := outbox.Batch(outbox.BatchConfig{Size: 100}, transport.SendBatch)
		require.NoError(t, err)
		return batch
	})
}

// testContract checks what wrap makes of a transport.
func testContract(t *testing.T, channels int, wrap func(*amqp.Transport) outbox.Transport) {
	t.Helper()
	b := theBroker(t)
	transporttest.Run(t, transporttest.Case{
		NoID: true, Delivery: order, Secrets: []string{user, password},
		New: func(t *testing.T) (outbox.Transport, *transporttest.Provider) {
			admin := b.exchange(t, "contract")
			// A queue that may hold nothing refuses what is published to it. The queue of the exchange gets it all the
			// same.
			_, err := admin.QueueDeclare(
				"full", true, false, false, false, client.Table{"x-max-length": 0, "x-overflow": "reject-publish"},
			)
			require.NoError(t, err)
			t.Cleanup(func() { _, _ = admin.QueueDelete("full", false, false, false) }) // the node is thrown away
			require.NoError(t, admin.QueueBind("full", "full", "contract", false, nil))
			var key, padding atomic.Value
			behave := func(k, p string) { key.Store(k); padding.Store(p) }
			behave("any", "")
			proxy := transporttest.NewProxy(t, b.Addr())
			transport := newTransport(t, amqp.Config{
				URL: b.url(proxy.Addr()), Exchange: "contract", Channels: channels,
				RoutingKey: func(outbox.Delivery) string { return key.Load().(string) },
				Format: wire.FormatFunc(func(d outbox.Delivery) (wire.Wire, error) {
					w, err := wire.Payload.Encode(d)
					w.Body = append([]byte(padding.Load().(string)), w.Body...)
					return w, err
				}),
			})
			seen := &keys{channel: admin}
			return wrap(transport), &transporttest.Provider{
				Accept: func() { proxy.Pass(); behave("any", "") },
				Refuse: func() { proxy.Pass(); behave("any", strings.Repeat(" ", maxMessage)) },
				Fail:   func() { proxy.Pass(); behave("full", "") },
				Hang:   func() { behave("any", ""); proxy.Hold() },
				Keys:   func() []string { return seen.get("contract") },
				Batch: &transporttest.BatchFaults{
					Copies: func(d outbox.Delivery) int {
						return strings.Count(strings.Join(seen.get("contract"), " ")+" ", d.MessageID+" ")
					},
					Disconnect: func(*outbox.Delivery) { proxy.Break(0) },
					Truncate:   func(*outbox.Delivery) { proxy.Break(10) },
					Refuse:     func(d *outbox.Delivery) { d.Payload = []byte(`"` + strings.Repeat("x", maxMessage) + `"`) },
				},
			}
		},
	})
}

// keys collects the message ids of what arrives in a queue.
type keys struct {
	mu      sync.Mutex
	channel *client.Channel
	all     []string
}

func (k *keys) get(queue string) []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	for {
		m, ok, err := k.channel.Get(queue, true)
		if err != nil || !ok {
			return append([]string(nil), k.all...)
		}
		k.all = append(k.all, m.MessageId)
	}
}

func TestWhatIsOnTheWire(t *testing.T) {
	b := theBroker(t)
	ch := b.exchange(t, "wire")
	events, err := wire.CloudEvents("https://shop.example")
	require.NoError(t, err)
	transport := newTransport(t, amqp.Config{URL: b.url(b.Addr()), Exchange: "wire", Format: events})
	id, err := transport.Send(context.Background(), order)
	require.NoError(t, err)
	require.Empty(t, id)

	m, ok, err := ch.Get("wire", true)
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, "orders.order.created.v1", m.RoutingKey)
	require.Equal(t, order.MessageID, m.MessageId)
	require.Equal(t, order.Type, m.Type)
	require.Equal(t, "application/json", m.ContentType)
	require.Equal(t, client.Persistent, m.DeliveryMode)
	require.True(t, m.Timestamp.Equal(order.EnqueuedAt))
	require.JSONEq(t, `{"note":"for Ana only"}`, string(m.Body))
	require.Equal(t, client.Table{
		"outbox-topic": "orders", "outbox-tenant": "shop", "traceparent": "00-1-2-01",
		"cloudEvents_id": order.MessageID, "cloudEvents_type": order.Type, "cloudEvents_source": "https://shop.example",
		"cloudEvents_specversion": "1.0", "cloudEvents_time": "2026-11-30T12:00:00Z", "cloudEvents_tenantid": "shop",
	}, m.Headers)
}

func TestDefaultExchange(t *testing.T) {
	b := theBroker(t)
	ch := b.exchange(t, "direct")
	transport := newTransport(
		t, amqp.Config{URL: b.url(b.Addr()), RoutingKey: func(outbox.Delivery) string { return "direct" }},
	)
	_, err := transport.Send(context.Background(), order)
	require.NoError(t, err)
	_, ok, err := ch.Get("direct", true)
	require.NoError(t, err)
	require.True(t, ok)
}

// An event that nobody has subscribed to is sent if the app says so.
func TestUnroutable(t *testing.T) {
	b := theBroker(t)
	ch := b.exchange(t, "subscribers")
	require.NoError(t, ch.QueueUnbind("subscribers", "#", "subscribers", nil))
	cfg := amqp.Config{URL: b.url(b.Addr()), Exchange: "subscribers"}
	for unroutable, code := range map[amqp.Unroutable]string{"": "312", amqp.Retry: "312", amqp.Drop: ""} {
		cfg.Unroutable = unroutable
		_, err := newTransport(t, cfg).Send(context.Background(), order)
		f, _ := policy.AsFailure(err)
		require.Equal(t, code, f.Code)
		require.Equal(t, code == "", err == nil)
	}
	cfg.Unroutable = "ignore"
	_, err := amqp.New(cfg)
	require.ErrorContains(t, err, "must be retry or drop")
}

func TestEachConnectionHasANewToken(t *testing.T) {
	b := theBroker(t)
	b.exchange(t, "tokens")
	proxy := transporttest.NewProxy(t, b.Addr())
	tokens := []string{"expired", password, password}
	transport := newTransport(t, amqp.Config{
		URL: "amqp://" + user + "@" + proxy.Addr() + "/", Exchange: "tokens",
		Token: func(context.Context) (string, error) {
			if len(tokens) == 0 {
				return "", errors.New("no token for " + user)
			}
			token := tokens[0]
			tokens = tokens[1:]
			return token, nil
		},
	})
	credentials := policy.Failure{Category: policy.CategoryCredentials, RetryAfter: time.Minute}
	refused := func(code string) {
		t.Helper()
		f := failed(context.Background(), t, transport, order)
		require.Equal(t, code, f.Code)
		f.Code, f.Class = "", ""
		require.Equal(t, credentials, f)
	}
	sent := func() bool {
		_, err := transport.Send(context.Background(), order)
		return err == nil
	}
	refused("403")
	require.True(t, sent())
	proxy.Cut()
	require.Eventually(t, sent, 20*time.Second, 10*time.Millisecond)
	require.Empty(t, tokens)
	proxy.Cut()
	require.Eventually(t, func() bool {
		return failed(context.Background(), t, transport, order).Code == "token"
	}, 20*time.Second, 10*time.Millisecond)
	refused("token")
}

func TestNew(t *testing.T) {
	_, err := amqp.New(
		amqp.Config{URL: "amqp://app:secret-password@%%", Exchange: strings.Repeat("x", 256), Channels: -1},
	)
	require.ErrorIs(t, err, outbox.ErrInvalid)
	for _, want := range []string{"URL", "Exchange has 256 bytes", "Channels is -1"} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), "secret-password")
	_, err = amqp.New(amqp.Config{URL: "amqp://127.0.0.1", Exchange: "amq.rabbitmq.trace"})
	require.ErrorContains(t, err, "must not start with amq.rabbitmq.")
	_, err = amqp.New(amqp.Config{URL: "amqp://127.0.0.1", Exchange: "amq.topic"})
	require.NoError(t, err)
	_, err = amqp.New(amqp.Config{URL: "amqp://127.0.0.1"})
	require.ErrorContains(t, err, "RoutingKey")
}

func TestBytes(t *testing.T) {
	broker := theBroker(t)
	ch := broker.exchange(t, "bytes")
	b := outbox.Bytes{ContentType: "application/avro", Data: []byte{0, 0xff, 1}}
	d := order
	d.Payload, _ = json.Marshal(b)
	_, err := newTransport(t, amqp.Config{URL: broker.url(broker.Addr()), Exchange: "bytes"}).Send(t.Context(), d)
	require.NoError(t, err)
	m, ok, err := ch.Get("bytes", true)
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, b, outbox.Bytes{ContentType: m.ContentType, Data: m.Body})
	require.Equal(t, d.Payload, amqp.Delivery(m).Payload)
}
