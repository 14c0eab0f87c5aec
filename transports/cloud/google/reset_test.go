package google_test

import (
	"net/http"
	"testing"

	"cloud.google.com/go/pubsub/v2"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud/google"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

func TestAResetStreamHasAnUnknownOutcome(t *testing.T) {
	server, requests := testnet.Resetting(t)
	trusting := credentials.NewTLS(server.Client().Transport.(*http.Transport).TLSClientConfig)
	conn, err := grpc.NewClient("passthrough:///"+server.Listener.Addr().String(), grpc.WithTransportCredentials(trusting))
	require.NoError(t, err)
	client, err := pubsub.NewClient(t.Context(), "shop", option.WithGRPCConn(conn))
	require.NoError(t, err)
	defer client.Close()
	transport, err := google.New(google.Config{Client: client, Topic: topic})
	require.NoError(t, err)

	_, err = transport.Send(t.Context(), order)

	require.True(t, policy.FailureOf(err).OutcomeUnknown, err)
	require.EqualValues(t, 1, requests.Load())
}
