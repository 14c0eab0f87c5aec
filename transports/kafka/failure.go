package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// operatorDelay is the shortest delay before a retry if an operator must first correct the
// configuration. Such a message must not be dropped, and earlier retries would not help.
const operatorDelay = time.Minute

// errNotSent means that the attempt ended before the client received the record.
var errNotSent = errors.New("not sent")

// errHandedBack means that the processor began to stop before the client received the record.
var errHandedBack = errors.New("handed back")

// failure converts an error of the client into a failure. It omits the text of the error.
func failure(ctx context.Context, err error) error {
	var broker *kerr.Error
	switch {
	case errors.As(err, &broker):
		return brokerFailure(broker)
	case errors.Is(err, errHandedBack):
		return handback.Failure()
	// This failure does not wrap the context error, which would mean an unknown outcome.
	case errors.Is(err, errNotSent):
		return &policy.Failure{Category: policy.CategoryTimeout, Code: "busy"}
	case ctx.Err() != nil:
		return &policy.Failure{
			Category: policy.CategoryTimeout, Code: "timeout", OutcomeUnknown: true, Err: ctx.Err(),
		}
	case errors.Is(err, kgo.ErrClientClosed): // records in flight may have been stored
		return unknown("client_closed")
	case errors.Is(err, kgo.ErrRecordTimeout):
		return unknown("record_timeout")
	case errors.Is(err, kgo.ErrRecordRetries):
		return unknown("record_retries")
	default: // for example, another record of the same batch timed out
		return unknown("not_produced")
	}
}

// batchRefused reports whether the broker refused the batch, possibly because of another record in
// it.
func batchRefused(err error) bool {
	var broker *kerr.Error
	return errors.As(err, &broker) && (broker == kerr.InvalidRecord ||
		brokerFailure(broker).Category == policy.CategoryRejected)
}

// answered reports whether err is a response from a broker.
func answered(err error) bool {
	var broker *kerr.Error
	return errors.As(err, &broker)
}

// unreached returns the failure for a broker that cannot be reached. Nothing has been produced.
func unreached(err error) error {
	var broker *kerr.Error
	if errors.As(err, &broker) {
		f := brokerFailure(broker)
		f.OutcomeUnknown = false
		return f
	}
	return &policy.Failure{Category: policy.CategoryNetwork, Code: "no_connection"}
}

// brokerFailure classifies an error by the code of the broker.
func brokerFailure(err *kerr.Error) *policy.Failure {
	switch err {
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.PolicyViolation:
		return rejected(err.Message)
	case kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.GroupAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
		kerr.DelegationTokenAuthorizationFailed, kerr.SaslAuthenticationFailed,
		kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState, kerr.SecurityDisabled:
		return &policy.Failure{
			Category: policy.CategoryCredentials, Code: err.Message, Class: policy.Transient,
			RetryAfter: operatorDelay,
		}
	// A compacted topic says InvalidRecord to every record without a key.
	case kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.UnknownTopicOrPartition,
		kerr.InvalidTopicException, kerr.InvalidRequiredAcks,
		kerr.UnsupportedForMessageFormat, kerr.UnsupportedCompressionType:
		return operators(err.Message)
	case kerr.UnknownTopicID: // the client also fails records in flight with it
		f := operators(err.Message)
		f.OutcomeUnknown = true
		return f
	case kerr.ThrottlingQuotaExceeded: // not for producer_byte_rate, which only delays requests
		return &policy.Failure{
			Category: policy.CategoryRateLimited, Code: err.Message, RetryAfter: operatorDelay,
		}
	default:
		return unknown(err.Message)
	}
}

// rejected returns the failure for a message that Kafka does not accept. It is not stored.
func rejected(code string) *policy.Failure {
	return &policy.Failure{Category: policy.CategoryRejected, Code: code}
}

// operators returns the failure for a wrong configuration. The message is not stored.
func operators(code string) *policy.Failure {
	return &policy.Failure{Category: policy.CategoryNetwork, Code: code, RetryAfter: operatorDelay}
}

// unknown returns a failure after which the brokers may have stored the record.
func unknown(code string) *policy.Failure {
	return &policy.Failure{Category: policy.CategoryNetwork, Code: code, OutcomeUnknown: true}
}
