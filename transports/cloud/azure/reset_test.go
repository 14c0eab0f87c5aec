package azure

import (
	"testing"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestAResetStreamHasAnUnknownOutcome(t *testing.T) {
	server, requests := testnet.Resetting(t)
	transport, err := New(Config{
		ConnectionString: "Endpoint=sb://" + server.Listener.Addr().String() + keyParts,
		Entity:           "orders", Client: server.Client(),
	})
	require.NoError(t, err)
	_, err = transport.Send(t.Context(), order)
	require.True(t, policy.FailureOf(err).OutcomeUnknown, err)
	require.EqualValues(t, 1, requests.Load())
}
