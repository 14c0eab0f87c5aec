package nats_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

// TestConsume answers each message as its handler decides: the first fails once, the second is
// refused for good, and the third is accepted.
func TestConsume(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)
	transport := newTransport(t, nats.Config{JetStream: js})
	for _, id := range []string{"fails", "refused", "accepted"} {
		d := order
		d.MessageID, d.ProviderKey = id, id
		_, err := transport.Send(t.Context(), d)
		require.NoError(t, err)
	}
	consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
		AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Hour,
	})
	require.NoError(t, err)

	down := errors.New("down")
	var seen []string
	handler := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		seen = append(seen, d.MessageID)
		require.Equal(t, order.Topic, d.Topic)
		require.Equal(t, order.Type, d.Type)
		require.Equal(t, order.TenantID, d.TenantID)
		require.JSONEq(t, string(order.Payload), string(d.Payload))
		require.Equal(t, order.Headers["traceparent"], d.Headers["traceparent"])
		switch {
		case d.MessageID == "fails" && d.Attempt == 1:
			return "", down
		case d.MessageID == "refused":
			return "", &policy.Failure{Category: policy.CategoryPayload}
		}
		return "", nil
	})
	soon := policy.Backoff{Base: time.Millisecond, Max: time.Millisecond}
	for _, want := range []bool{false, false, true, true} {
		msg, err := consumer.Next(jetstream.FetchMaxWait(20 * time.Second))
		require.NoError(t, err)
		require.Equal(t, want, nats.Consume(t.Context(), msg, handler, soon) == nil)
	}
	require.ElementsMatch(t, []string{"fails", "fails", "refused", "accepted"}, seen)
	require.Eventually(t, func() bool {
		info, err := consumer.Info(t.Context())
		return err == nil && info.NumAckPending == 0 && info.NumPending == 0
	}, 20*time.Second, 10*time.Millisecond, "the server keeps none of them")
}

// The first message fails once. With MaxAckPending of 1, the second waits for it.
func TestConsumeKeepsTheTopicAndTheOrder(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)
	transport := newTransport(t, nats.Config{
		JetStream: js, Subject: func(outbox.Delivery) string { return "orders.prod.all" },
	})
	for _, id := range []string{"first", "second"} {
		d := order
		d.MessageID, d.ProviderKey = id, id
		_, err := transport.Send(t.Context(), d)
		require.NoError(t, err)
	}
	consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{MaxAckPending: 1})
	require.NoError(t, err)
	var seen []string
	handler := outbox.Define[any](order.Topic, order.Type).Handle(
		func(_ context.Context, _ any, d outbox.Delivery) error {
			if seen = append(seen, d.MessageID); len(seen) == 1 {
				return errors.New("down")
			}
			return nil
		})
	soon := policy.Backoff{Base: 50 * time.Millisecond, Max: 50 * time.Millisecond}
	for i := range 3 {
		msg, err := consumer.Next(jetstream.FetchMaxWait(20 * time.Second))
		require.NoError(t, err)
		require.Equal(t, i > 0, nats.Consume(t.Context(), msg, handler, soon) == nil)
	}
	require.Equal(t, []string{"first", "first", "second"}, seen)
}

func TestBytes(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)
	b := outbox.Bytes{ContentType: "application/avro", Data: []byte{0, 0xff, 1}}
	d := order
	d.Payload, _ = json.Marshal(b)
	_, err := newTransport(t, nats.Config{JetStream: js}).Send(t.Context(), d)
	require.NoError(t, err)
	consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{})
	require.NoError(t, err)
	msg, err := consumer.Next(jetstream.FetchMaxWait(20 * time.Second))
	require.NoError(t, err)
	require.Equal(t, b.Data, msg.Data())
	require.Equal(t, b.ContentType, msg.Headers().Get("Content-Type"))

	var got outbox.Bytes
	handler := outbox.Define[outbox.Bytes](order.Topic, order.Type).Handle(
		func(_ context.Context, b outbox.Bytes, _ outbox.Delivery) error {
			got = b
			return nil
		})
	require.NoError(t, nats.Consume(t.Context(), msg, handler, policy.Backoff{}))
	require.Equal(t, b, got)
}
