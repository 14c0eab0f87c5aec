package kafka_test

import (
	"testing"

	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
)

// A consumer has enqueued a message with the headers of one that it received.
func TestHeadersDoNotGiveAMessageATenantOrAType(t *testing.T) {
	addr := startCluster(t).ListenAddrs()[0]
	d := order
	d.TenantID, d.Type = "", ""
	d.Headers = map[string]string{kafka.HeaderTenant: "other", kafka.HeaderType: "paid"}
	_, err := newTransport(t, kafka.Config{Client: connect(t, addr)}).Send(t.Context(), d)
	require.NoError(t, err)
	got := kafka.Delivery(consume(t, addr, 1)[0])
	require.Empty(t, got.TenantID+got.Type)
}
