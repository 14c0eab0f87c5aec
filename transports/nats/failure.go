package nats

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// operatorDelay is the shortest delay before a retry if an operator must first correct the
// configuration. Such a message must not be dropped, and earlier retries would not help.
const operatorDelay = time.Minute

// Error codes of the server for a message that it has not stored.
const (
	codeAccountFull     = jetstream.ErrorCode(10002) // the account has reached its limit
	codeServerFull      = jetstream.ErrorCode(10023) // the server has reached its limit
	codeMemoryFull      = jetstream.ErrorCode(10028)
	codeStorageFull     = jetstream.ErrorCode(10047)
	codeMessageTooLarge = jetstream.ErrorCode(10054)
	codeStoreFailed     = jetstream.ErrorCode(10077) // the description contains the reason
	codeHeadersTooLarge = jetstream.ErrorCode(10097)
	codeSealed          = jetstream.ErrorCode(10109) // the stream accepts no more messages
	// The account has no JetStream for this kind of stream.
	codeNoLimits        = jetstream.ErrorCode(10120)
	codeTooManyRequests = jetstream.ErrorCode(10167) // the stream's inbound queue is full
)

// codeStillStoring means that the stream is still storing a message with the same Nats-Msg-Id.
const codeStillStoring = jetstream.ErrorCode(10158)

// busyDelay is the shortest delay after codeTooManyRequests. The stream processes its queue without
// help from an operator.
const busyDelay = time.Second

// failure converts an error of the client into a failure. It omits the text of the error, which
// names the subject. A subject may contain a recipient.
func (t *Transport) failure(ctx context.Context, subject string, err error) error {
	var api *jetstream.APIError
	switch {
	case errors.As(err, &api):
		return answer(api)
	case errors.Is(err, client.ErrMaxPayload):
		return rejected("max_payload")
	case errors.Is(err, client.ErrBadSubject):
		return rejected("bad_subject")
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return &policy.Failure{
			Category: policy.CategoryNetwork, Code: "no_stream", RetryAfter: operatorDelay,
		}
	case errors.Is(err, client.ErrConnectionClosed), errors.Is(err, client.ErrConnectionDraining):
		return &policy.Failure{
			Category: policy.CategoryNetwork, Code: "closed", OutcomeUnknown: true,
		}
	case ctx.Err() != nil:
		return t.unanswered(ctx, subject)
	default:
		return &policy.Failure{
			Category: policy.CategoryNetwork, Code: "no_answer", OutcomeUnknown: true,
		}
	}
}

// answer converts an error response of the server into a failure. After a 4xx the message is not
// stored. After a 5xx it may be stored, unless the error code says otherwise.
func answer(api *jetstream.APIError) *policy.Failure {
	f := &policy.Failure{Category: policy.CategoryNetwork, Code: strconv.Itoa(int(api.ErrorCode))}
	switch api.ErrorCode {
	case codeMessageTooLarge, codeHeadersTooLarge:
		f.Category = policy.CategoryRejected
	case codeAccountFull, codeServerFull, codeMemoryFull, codeStorageFull, codeSealed, codeNoLimits:
		f.RetryAfter = operatorDelay
	case codeTooManyRequests:
		f.Category, f.RetryAfter = policy.CategoryRateLimited, busyDelay
	case codeStillStoring:
		f.Category, f.OutcomeUnknown = policy.CategoryIdempotencyConflict, true
	case codeStoreFailed:
		storeFailed(f, api.Description)
	default:
		f.OutcomeUnknown = api.Code >= 500
	}
	return f
}

// storeFailed completes f for codeStoreFailed. Only the text of the error contains the reason. If
// the stream is full and uses DiscardNew, the message is not stored. After any other reason,
// another server of the cluster may have stored it.
func storeFailed(f *policy.Failure, reason string) {
	switch reason {
	case "maximum messages exceeded", "maximum bytes exceeded",
		"maximum messages per subject exceeded":
		f.RetryAfter = operatorDelay
	case "message too large":
		f.Category = policy.CategoryRejected
	default:
		f.OutcomeUnknown = true
	}
}

// repeated reports whether the stream may have the message from an earlier attempt. A provider
// key that is the message id or another UUID belongs to one message only.
func repeated(d outbox.Delivery) bool {
	isUUID := len(d.ProviderKey) == 36 && !strings.Contains(d.ProviderKey, ":") // not tenant:key
	return !d.UnknownSince.IsZero() || d.ProviderKey == d.MessageID || isUUID
}

// taken returns the failure of a message that the server dropped because another message has its
// Nats-Msg-Id. The server forgets the id after the Duplicates window.
func taken() error {
	return &policy.Failure{Category: policy.CategoryIdempotencyConflict, Code: "duplicate"}
}

// unanswered returns the failure for a message without a response in time. It also detects a
// missing permission, which the server reports to the connection and not to the publisher.
func (t *Transport) unanswered(ctx context.Context, subject string) error {
	last := t.cfg.JetStream.Conn().LastError()
	if errors.Is(last, client.ErrPermissionViolation) &&
		strings.Contains(strings.ToLower(last.Error()), strings.ToLower(`"`+subject+`"`)) {
		return credentials("permission_violation")
	}
	return &policy.Failure{
		Category: policy.CategoryTimeout, Code: "timeout", OutcomeUnknown: true, Err: ctx.Err(),
	}
}

// offline returns the failure for a missing connection. Nothing has been sent.
func offline(conn *client.Conn) error {
	// The application closed it, or the client stopped reconnecting. Correcting the cause of its
	// last error would not help.
	if conn.IsClosed() {
		return &policy.Failure{
			Category: policy.CategoryNetwork, Code: "closed", RetryAfter: operatorDelay,
		}
	}
	last := conn.LastError()
	for code, refusal := range map[string]error{
		"authorization": client.ErrAuthorization, "auth_expired": client.ErrAuthExpired,
		"auth_revoked": client.ErrAuthRevoked, "account_auth_expired": client.ErrAccountAuthExpired,
	} {
		if errors.Is(last, refusal) {
			return credentials(code)
		}
	}
	return &policy.Failure{Category: policy.CategoryNetwork, Code: "disconnected"}
}

func credentials(code string) error {
	return &policy.Failure{
		Category: policy.CategoryCredentials, Code: code, Class: policy.Transient,
		RetryAfter: operatorDelay,
	}
}
