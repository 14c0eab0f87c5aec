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

func TestAnAttemptMakesOneRequest(t *testing.T) {
	for name, tt := range map[string]struct {
		last    []byte
		unknown bool
	}{
		"a protocol error":        {testnet.StreamInvalid, true},
		"gone after the request":  {testnet.GoneAfter, true},
		"a refused stream":        {testnet.StreamRefused, false},
		"gone before the request": {testnet.GoneBefore, false},
	} {
		t.Run(name, func(t *testing.T) {
			server, requests := testnet.EndingOnce(t, tt.last)
			transport, err := New(Config{
				ConnectionString: "Endpoint=sb://" + server.Listener.Addr().String() + keyParts,
				Entity:           "orders", Client: server.Client(),
			})
			require.NoError(t, err)
			_, err = transport.Send(t.Context(), order)
			require.EqualValues(t, 1, requests.Load())
			require.Equal(t, policy.Transient, policy.Classify(err))
			require.Equal(t, tt.unknown, policy.FailureOf(err).OutcomeUnknown)
		})
	}
}
