package nats_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/nats-io/nats-server/v2/server"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

// refusedForNow is the failure of a message that was not stored and that an operator has to make
// space for.
func refusedForNow(code string) policy.Failure {
	return policy.Failure{Category: policy.CategoryNetwork, Code: code, RetryAfter: time.Minute}
}

// The status 503 does not tell a full stream from an outage. The error code and its text do.
func TestAFullStreamIsAKnownRefusal(t *testing.T) {
	for name, limit := range map[string]func(*jetstream.StreamConfig){
		"messages": func(c *jetstream.StreamConfig) { c.MaxMsgs = 1 },
		"bytes":    func(c *jetstream.StreamConfig) { c.MaxBytes = 1 },
		"messages per subject": func(c *jetstream.StreamConfig) {
			c.MaxMsgsPerSubject, c.DiscardNewPerSubject = 1, true
		},
	} {
		t.Run(name, func(t *testing.T) {
			js := connect(t, startServer(t).ClientURL())
			change := stream(t, js)
			transport := newTransport(t, nats.Config{JetStream: js})
			first := order
			first.ProviderKey = "first"
			_, err := transport.Send(context.Background(), first)
			require.NoError(t, err)

			change(limit)
			require.Equal(t, refusedForNow("10077"), failed(context.Background(), t, transport))
			change(func(*jetstream.StreamConfig) {})
			id, err := transport.Send(context.Background(), order)
			require.NoError(t, err)
			require.Equal(t, "ORDERS:2", id, "the refused message was not stored")
		})
	}
}

// TestAFullAccountIsAKnownRefusal lowers the account's limit below what it already uses.
func TestAFullAccountIsAKnownRefusal(t *testing.T) {
	s := startServer(t)
	js := connect(t, s.ClientURL())
	stream(t, js)
	_, err := js.Publish(context.Background(), "orders.first", nil)
	require.NoError(t, err)
	account, err := s.LookupAccount(server.DEFAULT_GLOBAL_ACCOUNT)
	require.NoError(t, err)
	require.NoError(t, account.UpdateJetStreamLimits(map[string]server.JetStreamAccountLimits{
		"": {MaxMemory: 1, MaxStore: 1, MaxStreams: -1, MaxConsumers: -1},
	}))
	transport := newTransport(t, nats.Config{JetStream: js})
	require.Equal(t, refusedForNow("10002"), failed(context.Background(), t, transport))
}

func TestAFullServerIsAKnownRefusal(t *testing.T) {
	small := startServer(t, func(o *server.Options) { o.JetStreamMaxMemory = 1 << 10 })
	js := connect(t, small.ClientURL())
	stream(t, js)
	_, err := js.Publish(context.Background(), "orders.first", make([]byte, 1<<10))
	require.NoError(t, err, "the server compares what it stored before this message")
	transport := newTransport(t, nats.Config{JetStream: js})
	require.Equal(t, refusedForNow("10023"), failed(context.Background(), t, transport))
}

func TestASealedStreamIsTheOperatorsFault(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)(func(c *jetstream.StreamConfig) { c.Sealed = true })
	transport := newTransport(t, nats.Config{JetStream: js})
	require.Equal(t, refusedForNow("10109"), failed(context.Background(), t, transport))
}

// answering is a JetStream whose server gives an answer that a server on its own never gives.
type answering struct {
	jetstream.JetStream
	answer *jetstream.APIError
}

func (a answering) PublishMsg(
	context.Context, *client.Msg, ...jetstream.PublishOpt,
) (*jetstream.PubAck, error) {
	return nil, a.answer
}

func TestServersAnswers(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	unknown := policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true}
	for _, c := range []struct {
		status      int
		code        jetstream.ErrorCode
		description string
		want        policy.Failure
	}{
		{503, 10077, "store is closed", unknown},
		{503, 10077, "message too large", policy.Failure{Category: policy.CategoryRejected}},
		{500, 10028, "", refusedForNow("")},
		{500, 10047, "", refusedForNow("")},
		{400, 10120, "", refusedForNow("")},
		{409, 10158, "", policy.Failure{Category: policy.CategoryIdempotencyConflict, OutcomeUnknown: true}},
		{429, 10167, "", policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Second}},
		{400, 10003, "", policy.Failure{Category: policy.CategoryNetwork}},
		{500, 10118, "", unknown},
	} {
		c.want.Code = fmt.Sprint(c.code)
		t.Run(c.want.Code+" "+c.description, func(t *testing.T) {
			answer := &jetstream.APIError{Code: c.status, ErrorCode: c.code, Description: c.description}
			transport := newTransport(t, nats.Config{JetStream: answering{js, answer}})
			_, err := transport.Send(context.Background(), order)
			require.Equal(t, &c.want, err)
		})
	}
}
