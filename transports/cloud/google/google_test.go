package google_test

import (
	"context"
	"encoding/json"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud/google"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

func TestMain(m *testing.M) {
	// The client starts it when the program starts.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("go.opencensus.io/stats/view.(*worker).start"))
}

const topic = "projects/shop/topics/orders"

var order = outbox.Delivery{
	ID: 7, Topic: "orders", Type: "order.created.v1", TenantID: "shop", Recipient: "ana@example.test",
	Payload: json.RawMessage(`{"note":"for Ana only"}`), Headers: map[string]string{"traceparent": "00-1-2-01"},
	MessageID: "0190b5a4-7c1e-7d2a-8b00-1f2e3d4c5b6a", ProviderKey: "shop:order-7", Attempt: 1, MaxAttempts: 8,
}

// double answers Publish as the client library of Pub/Sub expects it.
type double struct {
	pubsubpb.UnimplementedPublisherServer
	mu     sync.Mutex
	answer func(ctx context.Context) error // nil: accept
	calls  []*pubsubpb.PublishRequest
	stored []string // ids
	lose   bool     // the response is lost
}

func (s *double) behave(answer func(ctx context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer = answer
}

func (s *double) Publish(
	ctx context.Context, in *pubsubpb.PublishRequest,
) (*pubsubpb.PublishResponse, error) {
	s.mu.Lock()
	s.calls = append(s.calls, in)
	answer := s.answer
	s.mu.Unlock()
	if answer != nil {
		return nil, answer(ctx)
	}
	if in.Topic != topic {
		return nil, status.Error(codes.NotFound, in.Topic)
	}
	out := &pubsubpb.PublishResponse{}
	size := 0
	for _, m := range in.Messages {
		size += len(m.Data)
		if m.OrderingKey != in.Messages[0].OrderingKey {
			return nil, status.Error(codes.FailedPrecondition, "several ordering keys")
		}
		if m.OrderingKey == "stalls" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if len(m.OrderingKey) > 1024 || size > 10_000_000 {
			return nil, status.Error(codes.InvalidArgument, string(m.Data))
		}
		for name, value := range m.Attributes {
			if len(name) > 256 || len(value) > 1024 {
				return nil, status.Error(codes.InvalidArgument, value)
			}
		}
		out.MessageIds = append(out.MessageIds, "id-of-"+m.Attributes["outbox-message-id"])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored = append(s.stored, out.MessageIds...)
	if s.lose {
		return nil, status.Error(codes.Unavailable, "connection reset")
	}
	return out, nil
}

func (s *double) keys() (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.calls {
		for _, m := range c.Messages {
			keys = append(keys, m.Attributes["outbox-message-id"])
		}
	}
	return keys
}

// open returns a transport to a new double on loopback.
func open(t *testing.T) (*google.Transport, *double) {
	t.Helper()
	s := &double{}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer(grpc.MaxRecvMsgSize(64 << 20))
	pubsubpb.RegisterPublisherServer(server, s)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///"+listener.Addr().String(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // the client has closed it
	client, err := pubsub.NewClient(t.Context(), "shop", option.WithGRPCConn(conn))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	transport, err := google.New(google.Config{Client: client, Topic: topic})
	require.NoError(t, err)
	return transport, s
}

func inBatches(t *testing.T, transport *google.Transport) outbox.Transport {
	t.Helper()
	batch, err := outbox.Batch(outbox.BatchConfig{Size: google.BatchSize}, transport.SendBatch)
	require.NoError(t, err)
	return batch
}

func TestContract(t *testing.T) {
	for name, wrap := range map[string]func(*testing.T, *google.Transport) outbox.Transport{
		"alone":      func(_ *testing.T, transport *google.Transport) outbox.Transport { return transport },
		"in batches": inBatches,
	} {
		t.Run(name, func(t *testing.T) {
			transporttest.Run(t, transporttest.Case{
				Delivery: order, NoKey: true,
				New: func(t *testing.T) (outbox.Transport, *transporttest.Provider) {
					transport, s := open(t)
					fail := func(code codes.Code) func() {
						return func() {
							s.behave(func(context.Context) error { return status.Error(code, string(order.Payload)) })
						}
					}
					return wrap(t, transport), &transporttest.Provider{
						Accept: func() { s.behave(nil) },
						Refuse: fail(codes.InvalidArgument),
						Fail:   fail(codes.Unavailable),
						Hang:   func() { s.behave(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }) },
						Keys:   s.keys, Batch: s.faults(),
					}
				},
			})
		})
	}
}

func TestMessage(t *testing.T) {
	transport, s := open(t)
	d := order
	d.OrderingKey = "order 7"
	id, err := transport.Send(t.Context(), d)
	require.NoError(t, err)
	require.Equal(t, "id-of-"+order.MessageID, id)

	published := s.calls[0].Messages[0]
	require.Equal(t, map[string]string{
		"outbox-message-id": order.MessageID, "outbox-type": order.Type, "outbox-tenant": "shop",
		"outbox-topic": "orders", "traceparent": "00-1-2-01", "content-type": "application/json",
	}, published.Attributes)

	now, third := time.Now(), 3
	received := google.Delivery(&pubsub.Message{
		Data: published.Data, Attributes: published.Attributes, OrderingKey: published.OrderingKey,
		PublishTime: now, DeliveryAttempt: &third,
	})
	require.Equal(t, outbox.Delivery{
		Topic: order.Topic, MessageID: order.MessageID, Type: order.Type, TenantID: order.TenantID, Payload: order.Payload,
		OrderingKey: "order 7", Attempt: 3, EnqueuedAt: now, Headers: published.Attributes,
	}, received)
}

// TestBatch sends messages that Pub/Sub takes only apart: two have ordering keys, one is too large.
func TestBatch(t *testing.T) {
	transport, s := open(t)
	ds := make([]outbox.Delivery, 8)
	for i := range ds {
		ds[i] = order
		ds[i].MessageID, ds[i].ProviderKey = strconv.Itoa(i), strconv.Itoa(i)
	}
	results, err := transport.SendBatch(t.Context(), ds)
	require.NoError(t, err)
	require.Equal(t, outbox.BatchResult{ExternalID: "id-of-7"}, results[7])
	require.Len(t, s.calls, 1)

	ds[1].OrderingKey, ds[2].OrderingKey = "a", "b"
	ds[4].Payload = json.RawMessage(`"` + strings.Repeat("x", 11<<20) + `"`)
	ds[6].Headers = map[string]string{"googclient": "x"}
	results = inBatches(t, transport).(interface {
		SendBatch(context.Context, []outbox.Delivery) []outbox.BatchResult
	}).SendBatch(t.Context(), ds)
	rejected := map[int]string{4: "InvalidArgument", 6: "bad_header"}
	for i, r := range results {
		if code := rejected[i]; code != "" {
			require.Equal(t, &policy.Failure{Category: policy.CategoryRejected, Code: code, Unattempted: code == "bad_header"}, r.Err)
			continue
		}
		require.Equal(t, outbox.BatchResult{ExternalID: "id-of-" + strconv.Itoa(i)}, r)
	}
}

func TestFailures(t *testing.T) {
	for code, want := range map[codes.Code]policy.Failure{
		codes.NotFound:          {Category: policy.CategoryNetwork, RetryAfter: time.Minute},
		codes.PermissionDenied:  {Category: policy.CategoryCredentials, Class: policy.Transient, RetryAfter: time.Minute},
		codes.ResourceExhausted: {Category: policy.CategoryRateLimited},
		codes.Internal:          {Category: policy.CategoryNetwork, OutcomeUnknown: true},
	} {
		t.Run(code.String(), func(t *testing.T) {
			transport, s := open(t)
			s.behave(func(context.Context) error { return status.Error(code, "for Ana") })
			want.Code = code.String()
			_, err := transport.Send(t.Context(), order)
			require.Equal(t, &want, err)
			require.Len(t, s.calls, 1, "the client must not repeat the call itself")
		})
	}
}

func TestInvalidConfig(t *testing.T) {
	_, err := google.New(google.Config{Topic: "orders"})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "Client is nil; Topic must be")
	binary, err := wire.CloudEvents("/shop")
	require.NoError(t, err)
	_, err = google.New(google.Config{Client: &pubsub.Client{}, Topic: topic, Format: binary})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "StructuredCloudEvents")
}

func (s *double) faults() *transporttest.BatchFaults {
	return &transporttest.BatchFaults{
		Copies: func(d outbox.Delivery) int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return strings.Count(strings.Join(s.stored, " ")+" ", d.MessageID+" ")
		},
		Disconnect: func(*outbox.Delivery) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.lose = true
		},
		Stall:  func(d *outbox.Delivery) { d.OrderingKey = "stalls" },
		Refuse: func(d *outbox.Delivery) { d.Headers = map[string]string{"note": strings.Repeat("x", 2000)} },
	}
}

func TestBytes(t *testing.T) {
	transport, s := open(t)
	b := outbox.Bytes{ContentType: "application/avro", Data: []byte{0, 0xff, 1}}
	d := order
	d.Payload, _ = json.Marshal(b)
	_, err := transport.Send(t.Context(), d)
	require.NoError(t, err)
	m := s.calls[0].Messages[0]
	require.Equal(t, b, outbox.Bytes{ContentType: m.Attributes["content-type"], Data: m.Data})
	require.Equal(t, d.Payload, google.Delivery(&pubsub.Message{Data: m.Data, Attributes: m.Attributes}).Payload)
}
