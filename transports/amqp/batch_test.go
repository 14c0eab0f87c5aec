package amqp_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// The broker closes the channel for a message that is too large. The next attempt finds it.
func TestABadMessageFailsNoOtherOfItsBatch(t *testing.T) {
	b := theBroker(t)
	b.exchange(t, "mixed")
	transport := newTransport(t, amqp.Config{
		URL: b.url(b.Addr()), Exchange: "mixed",
		RoutingKey: func(d outbox.Delivery) string { return d.Type },
		Format: wire.FormatFunc(func(d outbox.Delivery) (wire.Wire, error) {
			w, err := wire.Payload.Encode(d)
			if d.Recipient == "large" {
				w.Body = append([]byte(strings.Repeat(" ", maxMessage)), w.Body...)
			}
			return w, err
		}),
	})
	ds := make([]outbox.Delivery, 150)
	for i := range ds {
		ds[i] = order
		ds[i].Type = "any"
		ds[i].MessageID = strconv.Itoa(i)
	}
	ds[70].Recipient = "large"

	results, err := transport.SendBatch(t.Context(), ds)

	require.NoError(t, err)
	for i, r := range results {
		if policy.Classify(r.Err) == policy.Transient {
			_, r.Err = transport.Send(t.Context(), ds[i])
		}
		if i == 70 {
			require.Equal(t, policy.Permanent, policy.Classify(r.Err))
		} else {
			require.NoError(t, r.Err, i)
		}
	}
}

func TestAnUnroutableMessageFailsNoOtherWithItsID(t *testing.T) {
	b := theBroker(t)
	b.exchange(t, "copies")
	transport := newTransport(t, amqp.Config{ // the default exchange routes by queue name
		URL: b.url(b.Addr()), RoutingKey: func(d outbox.Delivery) string { return d.Recipient },
	})
	// The first message on a channel is published alone, and the others together.
	ds := []outbox.Delivery{order, order, order}
	ds[0].Recipient, ds[1].Recipient, ds[2].Recipient = "copies", "no such queue", "copies"

	results, err := transport.SendBatch(t.Context(), ds)

	require.NoError(t, err)
	require.NoError(t, results[0].Err)
	require.Equal(t, "312", policy.FailureOf(results[1].Err).Code)
	require.NoError(t, results[2].Err)
}
