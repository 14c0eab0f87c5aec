package amqp_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/internal/benchtest"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

// BenchmarkBatch compares batches of the transport with those of a program that uses only the
// client.
func BenchmarkBatch(b *testing.B) {
	const size = 1000
	broker := theBroker(b)
	channel := broker.exchange(b, "bench")
	require.NoError(b, channel.Confirm(false))
	transport := newTransport(b, amqp.Config{URL: broker.url(broker.Addr()), Exchange: "bench"})
	ds := make([]outbox.Delivery, size)
	for i := range ds {
		ds[i] = order
		ds[i].MessageID = uuid.NewString()
	}
	benchtest.Compare(b, func() {
		_, err := transport.SendBatch(b.Context(), ds)
		require.NoError(b, err)
	}, func() {
		confirms := make([]*client.DeferredConfirmation, size)
		for i, d := range ds {
			var err error
			confirms[i], err = channel.PublishWithDeferredConfirm(
				"bench", d.Type, true, false, client.Publishing{
					MessageId: d.MessageID, Body: d.Payload, DeliveryMode: client.Persistent,
				})
			require.NoError(b, err)
		}
		for _, confirm := range confirms {
			require.True(b, confirm.Wait())
		}
	})
}
