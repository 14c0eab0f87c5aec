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
		URL: b.url(b.addr()), Exchange: "mixed",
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
