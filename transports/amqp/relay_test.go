package amqp_test

import (
	"testing"

	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/stretchr/testify/require"
)

// A consumer has enqueued a message with the headers of one that it received.
func TestHeadersDoNotGiveAMessageATenant(t *testing.T) {
	broker := theBroker(t)
	ch := broker.exchange(t, "relay")
	d := order
	d.TenantID, d.Headers = "", map[string]string{amqp.HeaderTenant: "other"}
	transport := newTransport(t, amqp.Config{URL: broker.url(broker.Addr()), Exchange: "relay"})
	_, err := transport.Send(t.Context(), d)
	require.NoError(t, err)
	m, ok, err := ch.Get("relay", true)
	require.NoError(t, err)
	require.True(t, ok)
	require.Empty(t, amqp.Delivery(m).TenantID)
}
