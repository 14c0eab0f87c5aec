package amazon_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud/amazon"
	"github.com/stretchr/testify/require"
)

func clientConfig(endpoint string, client *http.Client) aws.Config {
	return aws.Config{
		Region: region, BaseEndpoint: &endpoint, HTTPClient: client,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: keyID, SecretAccessKey: secret}, nil
		}),
	}
}

// requireOutcome sends a message to a queue and one to a topic, both of which must fail.
func requireOutcome(t *testing.T, cfg aws.Config, unknown bool) {
	t.Helper()
	queue, err := amazon.NewQueue(amazon.QueueConfig{Client: sqs.NewFromConfig(cfg), URL: *cfg.BaseEndpoint + "/1/orders"})
	require.NoError(t, err)
	topic, err := amazon.NewTopic(amazon.TopicConfig{Client: sns.NewFromConfig(cfg), ARN: arn})
	require.NoError(t, err)
	for _, transport := range []*amazon.Transport{queue, topic} {
		_, err := transport.Send(t.Context(), order)
		f, said := policy.AsFailure(err)
		require.True(t, said, err)
		require.Equal(t, unknown, f.OutcomeUnknown, err)
		require.NoError(t, f.Err)
	}
}

func TestAResetStreamHasAnUnknownOutcome(t *testing.T) {
	server, requests := testnet.Resetting(t)
	requireOutcome(t, clientConfig(server.URL, server.Client()), true)
	require.EqualValues(t, 2, requests.Load())
}

// The error of net/http has no type that would reveal this.
func TestAMalformedResponseHasAnUnknownOutcome(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(conn, "nonsense\r\n\r\n")
		_ = conn.Close()
	}))
	defer server.Close()
	requireOutcome(t, clientConfig(server.URL, server.Client()), true)
}

func TestARequestThatWasNotProcessedHasSentNothing(t *testing.T) {
	for _, frame := range [][]byte{testnet.StreamRefused, testnet.GoneBefore} {
		server := testnet.Ending(t, frame)
		pool := server.Client().Transport.(*http.Transport)
		pool.DisableKeepAlives = true // the server takes one request on each connection
		requireOutcome(t, clientConfig(server.URL, server.Client()), false)
	}
}

func TestARefusedConnectionHasSentNothing(t *testing.T) {
	requireOutcome(t, clientConfig("http://"+testnet.Refusing(t), &http.Client{Transport: &http.Transport{}}), false)
}

// Credentials for a role come from a call of the same SDK, with the context of the message's call.
func TestAFailedFetchOfCredentialsHasSentNothing(t *testing.T) {
	issuer, fetches := testnet.Resetting(t)
	for name, fetch := range map[string]func(context.Context) error{
		"by the SDK": func(ctx context.Context) error {
			client := sqs.NewFromConfig(clientConfig(issuer.URL, issuer.Client()))
			_, err := client.ListQueues(ctx, nil, func(o *sqs.Options) { o.Retryer = aws.NopRetryer{} })
			return err
		},
		"by net/http": func(ctx context.Context) error {
			r, err := http.NewRequestWithContext(ctx, http.MethodPost, issuer.URL, strings.NewReader("role"))
			if err == nil {
				_, err = issuer.Client().Do(r)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			fetches.Store(0)
			cfg := clientConfig(issuer.URL, issuer.Client())
			cfg.Credentials = aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
				return aws.Credentials{}, fetch(ctx)
			})
			requireOutcome(t, cfg, false)
			require.EqualValues(t, 2, fetches.Load())
		})
	}
}
