package azure

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A consumer has enqueued a message with the headers of one that it received.
func TestHeadersDoNotGiveAMessageAnOrderingKey(t *testing.T) {
	transport, s := open(t, nil)
	d := order
	d.Headers = map[string]string{orderingKey: "customer:7"}
	_, err := transport.Send(t.Context(), d)
	require.NoError(t, err)
	require.Empty(t, Delivery(nil, s.received[0].UserProperties).OrderingKey)
}
