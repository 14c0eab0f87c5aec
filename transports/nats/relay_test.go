package nats_test

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

// roundTrip returns a function that sends a message and returns what a consumer receives.
func roundTrip(t *testing.T) func(outbox.Delivery) outbox.Delivery {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)
	transport := newTransport(t, nats.Config{
		JetStream: js, Subject: func(outbox.Delivery) string { return "orders.all" },
	})
	consumer, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{})
	require.NoError(t, err)
	return func(d outbox.Delivery) outbox.Delivery {
		_, err := transport.Send(t.Context(), d)
		require.NoError(t, err)
		msg, err := consumer.Next(jetstream.FetchMaxWait(20 * time.Second))
		require.NoError(t, err)
		return nats.Delivery(msg)
	}
}

func TestAConsumerCanPassOnTheHeadersThatItReceived(t *testing.T) {
	send := roundTrip(t)
	next := order
	next.MessageID, next.ProviderKey, next.Headers = "next", "next", send(order).Headers
	require.Equal(t, "next", send(next).MessageID)
}

func TestHeadersDoNotGiveAMessageATenantOrAType(t *testing.T) {
	d := order
	d.TenantID, d.Type = "", ""
	d.Headers = map[string]string{nats.HeaderTenant: "other", nats.HeaderType: "paid"}
	got := roundTrip(t)(d)
	require.Empty(t, got.TenantID+got.Type)
}

func TestAConsumerSeesTheTimeOfPublishing(t *testing.T) {
	before := time.Now()
	require.WithinRange(t, roundTrip(t)(order).EnqueuedAt, before, time.Now())
}
