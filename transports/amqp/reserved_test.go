package amqp_test

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/amqp"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

func TestReservedQueues(t *testing.T) {
	b := theBroker(t)
	ch := b.exchange(t, "reserved")
	private, err := ch.QueueDeclare("", false, true, true, false, nil)
	require.NoError(t, err)
	require.Contains(t, private.Name, "amq.gen-", "the broker has chosen the name")
	topic := func(d outbox.Delivery) string { return d.Topic }
	direct := newTransport(t, amqp.Config{URL: b.url(b.Addr()), RoutingKey: topic})
	for _, queue := range []string{private.Name, "amq.rabbitmq.reply-to", "amq.rabbitmq.reply-to.g1h2", "amq."} {
		d := order
		d.Topic = queue
		f := failed(context.Background(), t, direct, d)
		require.Equal(t, policy.Failure{Category: policy.CategoryRejected, Code: "bad_routing_key", Unattempted: true}, f)
	}
	_, arrived, err := ch.Get(private.Name, true)
	require.NoError(t, err)
	require.False(t, arrived)

	// With an exchange a routing key names no queue.
	d := order
	d.Topic = "amq.any"
	_, err = newTransport(t, amqp.Config{URL: b.url(b.Addr()), Exchange: "reserved", RoutingKey: topic}).
		Send(context.Background(), d)
	require.NoError(t, err)
}

// TestRoutingHeaders sends the headers that name further queues for a copy of the message. RabbitMQ
// wants lists in them and refuses the texts that a message can hold.
func TestRoutingHeaders(t *testing.T) {
	b := theBroker(t)
	b.exchange(t, "copies")
	transport := newTransport(t, amqp.Config{URL: b.url(b.Addr()), Exchange: "copies"})
	for _, header := range []string{"CC", "BCC"} {
		d := order
		d.Headers = map[string]string{header: "elsewhere"}
		f := failed(context.Background(), t, transport, d)
		require.Equal(t, policy.Failure{Category: policy.CategoryRejected, Code: "406"}, f)
	}
}

// fullQueue declares a queue that refuses every message.
func fullQueue(t *testing.T, ch *client.Channel, name string) {
	t.Helper()
	limits := client.Table{"x-max-length": 0, "x-overflow": "reject-publish"}
	_, err := ch.QueueDeclare(name, true, false, false, false, limits)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = ch.QueueDelete(name, false, false, false) })
}

func TestAFullQueueIsAKnownRefusal(t *testing.T) {
	b := theBroker(t)
	ch := b.exchange(t, "nack")
	fullQueue(t, ch, "full-alone")
	transport := newTransport(t, amqp.Config{
		URL: b.url(b.Addr()), RoutingKey: func(outbox.Delivery) string { return "full-alone" },
	})
	want := policy.Failure{Category: policy.CategoryNetwork, Code: "nack", RetryAfter: time.Minute}
	require.Equal(t, want, failed(context.Background(), t, transport, order))

	// Behind an exchange another queue may have taken the message, as here.
	fullQueue(t, ch, "full-beside")
	require.NoError(t, ch.QueueBind("full-beside", "#", "nack", false, nil))
	transport = newTransport(t, amqp.Config{URL: b.url(b.Addr()), Exchange: "nack"})
	want.OutcomeUnknown = true
	require.Equal(t, want, failed(context.Background(), t, transport, order))
	_, arrived, err := ch.Get("nack", true)
	require.NoError(t, err)
	require.True(t, arrived)
}
