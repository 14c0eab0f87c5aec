package amqp

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	client "github.com/rabbitmq/amqp091-go"
)

// operatorDelay is the shortest delay before a retry if an operator must first correct the
// configuration. Such a message must not be dropped, and earlier retries would not help.
const operatorDelay = time.Minute

// errNoToken means that Config.Token has returned an error.
var errNoToken = errors.New("amqp: no access token")

// brokerFailure classifies an error by the code of the broker. It omits the text, which names
// exchanges and users.
func brokerFailure(code int) *policy.Failure {
	f := &policy.Failure{Category: policy.CategoryNetwork, Code: strconv.Itoa(code)}
	switch code {
	// RabbitMQ returns 406 for a message larger than its max_message_size.
	case client.ContentTooLarge, client.PreconditionFailed:
		f.Category = policy.CategoryRejected
	case client.AccessRefused, client.NotAllowed:
		f.Category, f.Class, f.RetryAfter =
			policy.CategoryCredentials, policy.Transient, operatorDelay
	case client.NotFound, client.NoRoute:
		f.RetryAfter = operatorDelay
	default:
		f.OutcomeUnknown = true
	}
	return f
}

// dialFailure returns the failure for a connection that does not open. Nothing has been sent.
func dialFailure(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return unsent("no_connection")
	}
	if errors.Is(err, errNoToken) {
		return &policy.Failure{
			Category: policy.CategoryCredentials, Code: "token", RetryAfter: operatorDelay,
		}
	}
	return channelFailure(err)
}

// channelFailure returns the failure for a connection or a channel that does not open. Nothing has
// been sent.
func channelFailure(err error) error {
	var broker *client.Error
	// Without Server, the error comes from the client. Of these errors, only a failed login is more
	// specific than "no connection".
	if !errors.As(err, &broker) || !broker.Server && broker.Code != client.AccessRefused {
		return network("no_connection")
	}
	f := brokerFailure(broker.Code)
	f.OutcomeUnknown = false
	return f
}

// publishFailure returns the failure for a message that may have been sent in part.
func publishFailure(err error) error {
	if errors.Is(err, client.ErrClosed) {
		return network("disconnected")
	}
	return unknown("disconnected")
}

// nacked returns the failure for a message that the broker refused, usually because a queue with
// x-overflow=reject-publish is full. The default exchange routes to one queue, so the message is
// not stored. With any other exchange, one queue refused the message and others may have stored it.
func nacked(exchange string) error {
	return &policy.Failure{
		Category: policy.CategoryNetwork, Code: "nack", RetryAfter: operatorDelay,
		OutcomeUnknown: exchange != "",
	}
}

// network returns a failure that occurred before anything was sent.
func network(code string) error {
	return &policy.Failure{Category: policy.CategoryNetwork, Code: code}
}

// unknown returns a failure after which the broker may have the message.
func unknown(code string) error {
	return &policy.Failure{Category: policy.CategoryNetwork, Code: code, OutcomeUnknown: true}
}

// unsent returns the failure for an attempt that ended before anything was sent. It does not wrap
// the context error, because the processor would then treat the outcome as unknown.
func unsent(code string) error {
	return &policy.Failure{Category: policy.CategoryTimeout, Code: code}
}

// unanswered returns the failure for an attempt that ended while the message was in flight.
func unanswered(ctx context.Context) error {
	return &policy.Failure{
		Category: policy.CategoryTimeout, Code: "timeout", OutcomeUnknown: true, Err: ctx.Err(),
	}
}

func rejected(code string) error {
	return &policy.Failure{Category: policy.CategoryRejected, Code: code, Unattempted: true}
}
