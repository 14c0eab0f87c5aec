package azure

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/stretchr/testify/require"
)

const (
	key      = "bm90IGEga2V5+/8="
	keyParts = ";SharedAccessKeyName=send;SharedAccessKey=" + key
	shop     = "Endpoint=sb://shop.servicebus.windows.net/" + keyParts
)

var order = outbox.Delivery{
	ID: 7, Topic: "orders", Type: "order.created.v1", TenantID: "shop", Recipient: "ana@example.test",
	Payload: json.RawMessage(`{"note":"for Ana only"}`), Headers: map[string]string{"traceparent": "00-1-2-01"},
	MessageID: "0190b5a4-7c1e-7d2a-8b00-1f2e3d4c5b6a", ProviderKey: "shop:order-7", Attempt: 1, MaxAttempts: 8,
}

// double answers as "Send Message Batch" in the REST reference of Service Bus says.
type double struct {
	*httptest.Server
	status atomic.Int64 // of all answers, hang or drop; zero: as the request deserves

	mu            sync.Mutex
	received      []received
	authorization string
}

const hang, drop = -1, -2

type received struct {
	Body                             string
	IsBodyBase64                     bool
	BrokerProperties, UserProperties map[string]any
}

func (s *double) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var batch []received
	err := json.Unmarshal(body, &batch)
	s.mu.Lock()
	s.received, s.authorization = append(s.received, batch...), r.Header.Get("Authorization")
	s.mu.Unlock()
	switch status := int(s.status.Load()); {
	case status == hang:
		<-r.Context().Done()
	case status == drop:
		panic(http.ErrAbortHandler)
	case status != 0:
		http.Error(w, string(body)+key, status)
	case r.URL.Path != "/orders/messages":
		w.WriteHeader(http.StatusGone)
	case err != nil || r.Header.Get("Content-Type") != "application/vnd.microsoft.servicebus.json":
		w.WriteHeader(http.StatusBadRequest)
	case len(body) > 256<<10:
		w.WriteHeader(http.StatusForbidden)
	default:
		w.WriteHeader(http.StatusCreated)
	}
}

func (s *double) keys() (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.received {
		keys = append(keys, m.BrokerProperties["MessageId"].(string))
	}
	return keys
}

// open returns a transport to a new double on loopback. Without a token, it uses the key.
func open(t *testing.T, token func(context.Context) (string, error)) (*Transport, *double) {
	t.Helper()
	s := &double{}
	s.Server = httptest.NewTLSServer(s)
	t.Cleanup(s.Close)
	cfg := Config{Namespace: s.Listener.Addr().String(), Token: token, Entity: "orders", Client: s.Client()}
	if token == nil {
		cfg.Namespace, cfg.ConnectionString = "", "Endpoint=sb://"+cfg.Namespace+keyParts
	}
	transport, err := New(cfg)
	require.NoError(t, err)
	return transport, s
}

func inBatches(t *testing.T, transport *Transport) outbox.Transport {
	t.Helper()
	batch, err := outbox.Batch(outbox.BatchConfig{Size: BatchSize}, transport.SendBatch)
	require.NoError(t, err)
	return batch
}

func TestContract(t *testing.T) {
	for _, batches := range []bool{false, true} {
		transporttest.Run(t, transporttest.Case{
			Delivery: order, NoID: true, Secrets: []string{key},
			New: func(t *testing.T) (outbox.Transport, *transporttest.Provider) {
				transport, s := open(t, nil)
				answer := func(status int64) func() { return func() { s.status.Store(status) } }
				p := &transporttest.Provider{
					Accept: answer(0), Refuse: answer(400), Fail: answer(500), Hang: answer(hang), Keys: s.keys,
					Batch: &transporttest.BatchFaults{
						Copies:     func(d outbox.Delivery) int { return strings.Count(strings.Join(s.keys(), " ")+" ", d.ProviderKey+" ") },
						Disconnect: func(*outbox.Delivery) { s.status.Store(drop) },
						Refuse:     func(d *outbox.Delivery) { d.Payload = []byte(`"` + strings.Repeat("x", DefaultMaxBytes) + `"`) },
					},
				}
				if batches {
					return inBatches(t, transport), p
				}
				return transport, p
			},
		})
	}
}

func TestMessage(t *testing.T) {
	transport, s := open(t, nil)
	d := order
	d.OrderingKey = "order-7"
	_, err := transport.Send(t.Context(), d)
	require.NoError(t, err)
	m := s.received[0]
	require.Equal(t, map[string]any{
		"MessageId": d.ProviderKey, "SessionId": "order-7", "Label": d.Type, "ContentType": "application/json",
	}, m.BrokerProperties)
	require.Contains(t, s.authorization, "SharedAccessSignature sr=")
	got := Delivery([]byte(m.Body), m.UserProperties)
	require.Equal(t, d.OrderingKey, got.OrderingKey)
	require.Equal(t, []any{d.MessageID, d.Type, d.TenantID, d.Payload, "00-1-2-01"},
		[]any{got.MessageID, got.Type, got.TenantID, got.Payload, got.Headers["traceparent"]})
}

// The expected text is the one that Microsoft's client azservicebus 1.11 computes.
func TestSignature(t *testing.T) {
	for _, connection := range []string{shop + ";EntityPath=Orders", "\ufeff\"entitypath=Orders; " + shop + ";\"\r\n"} {
		a, err := accessOf(Config{ConnectionString: connection})
		require.NoError(t, err)
		require.Equal(t, "SharedAccessSignature sr=https%3a%2f%2fshop.servicebus.windows.net%2forders&sig=Fb7Wq4%2FqSN9PhD87zCuFAlyC8Rm5B42FGYzFtkgNxTo%3D&se=1800000000&skn=send",
			a.signature(time.Unix(1800000000, 0)))
	}
}

func TestToken(t *testing.T) {
	var refusal error
	transport, s := open(t, func(context.Context) (string, error) { return "jwt", refusal })
	_, err := transport.Send(t.Context(), order)
	require.NoError(t, err)
	require.Equal(t, "Bearer jwt", s.authorization)
	refusal = errors.New(key)
	_, err = transport.Send(t.Context(), order)
	require.Equal(t, policy.Transient, policy.Classify(err))
	require.NotContains(t, err.Error(), key)
	require.Len(t, s.keys(), 1)
}

func TestOnlyAFaultOfTheMessageRejectsIt(t *testing.T) {
	transport, s := open(t, nil)
	for status, unknown := range map[int64]bool{
		302: false, 401: false, 403: false, 410: false, 429: false, 200: true, 500: true, drop: true,
	} {
		s.status.Store(status)
		_, err := transport.Send(t.Context(), order)
		require.Equal(t, policy.Transient, policy.Classify(err), status)
		require.Equal(t, unknown, policy.FailureOf(err).OutcomeUnknown, status)
	}
}

func TestALargeBatchIsDivided(t *testing.T) {
	transport, s := open(t, nil)
	var ds []outbox.Delivery
	for i, size := range []int{100_000, 300_000, 100_000, 100_000, 100_000} {
		d := order
		d.ProviderKey, d.Payload = strconv.Itoa(i), []byte(`"`+strings.Repeat("<", size)+`"`)
		ds = append(ds, d)
	}
	results := inBatches(t, transport).(interface {
		SendBatch(context.Context, []outbox.Delivery) []outbox.BatchResult
	}).SendBatch(t.Context(), ds)
	for i, r := range results {
		require.Equal(t, i == 1, r.Err != nil, i)
	}
	require.Equal(t, "too_large", policy.FailureOf(results[1].Err).Code)
	require.Equal(t, []string{"0", "2", "3", "4"}, s.keys())
}

func TestNewRefusesWhatCannotWork(t *testing.T) {
	token := func(context.Context) (string, error) { return "jwt", nil }
	for _, cfg := range []Config{
		{}, {ConnectionString: shop}, {ConnectionString: key, Entity: "a"}, {Token: token, Entity: "a"},
		{ConnectionString: shop, Entity: "a/../b"}, {ConnectionString: shop, Entity: "a", Token: token},
		{ConnectionString: shop, Entity: "a", MaxBytes: -1}, {Namespace: shop, Token: token, Entity: "a"},
	} {
		_, err := New(cfg)
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.NotContains(t, err.Error(), key)
	}
}

func TestTheOutcomeOfWhatWasNeverSentIsKnown(t *testing.T) {
	badToken, s := open(t, func(context.Context) (string, error) { return "a\nb", nil })
	connection := "Endpoint=sb://" + s.Listener.Addr().String() + keyParts
	untrusted, err := New(Config{ConnectionString: connection, Entity: "orders"})
	require.NoError(t, err)
	for _, transport := range []*Transport{badToken, untrusted} {
		_, err := transport.Send(t.Context(), order)
		f, ok := policy.AsFailure(err)
		require.True(t, ok)
		require.False(t, f.OutcomeUnknown)
	}
	require.Empty(t, s.keys())

	_, err = New(Config{ConnectionString: connection + ";UseDevelopmentEmulator=true", Entity: "orders"})
	require.ErrorIs(t, err, outbox.ErrInvalid)
}

func TestBytes(t *testing.T) {
	transport, s := open(t, nil)
	b := outbox.Bytes{ContentType: "application/avro", Data: []byte{0, 0xff, 1}}
	d := order
	d.Payload, _ = json.Marshal(b)
	results, err := transport.SendBatch(t.Context(), []outbox.Delivery{d, order})
	require.NoError(t, err)
	require.Equal(t, make([]outbox.BatchResult, 2), results)
	m := s.received[0]
	require.Equal(t, []any{"AP8B", true, b.ContentType}, []any{m.Body, m.IsBodyBase64, m.BrokerProperties["ContentType"]})
	require.Equal(t, d.Payload, Delivery(b.Data, m.UserProperties).Payload)
	require.False(t, s.received[1].IsBodyBase64)
}
