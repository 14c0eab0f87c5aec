package azure

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/internal/retryafter"
)

// operatorDelay is the shortest delay before a retry if an operator must first correct the
// configuration.
const operatorDelay = time.Minute

// failure returns nil if Service Bus has accepted a request. It omits the body of the response,
// which may quote the message.
func failure(response *http.Response) error {
	status := response.StatusCode
	f := &policy.Failure{
		Category: policy.CategoryNetwork, Code: strconv.Itoa(status),
		RetryAfter: retryafter.Wait(status, response.Header, time.Now(), policy.MaxHold),
	}
	switch {
	case status == http.StatusCreated:
		return nil
	case status == http.StatusBadRequest, status == http.StatusRequestEntityTooLarge:
		f.Category = policy.CategoryRejected
	case status == http.StatusUnauthorized:
		return unauthorized(f.Code)
	case status == http.StatusTooManyRequests:
		f.Category = policy.CategoryRateLimited
	case status >= 500, status < 300, status == http.StatusRequestTimeout:
		f.OutcomeUnknown = true
	case status == http.StatusForbidden: // a full entity, or one large message: that holds nobody
	default: // such as 410: there is no such entity
		f.RetryAfter = operatorDelay
	}
	return f
}

func unauthorized(code string) error {
	return &policy.Failure{
		Category: policy.CategoryCredentials, Code: code, Class: policy.Transient,
		RetryAfter: operatorDelay,
	}
}

// unanswered returns the failure of a request without a response.
func unanswered(ctx context.Context, err error, unknown bool) error {
	if ctx.Err() != nil {
		return &policy.Failure{
			Category: policy.CategoryTimeout, Code: "timeout", OutcomeUnknown: true, Err: ctx.Err(),
		}
	}
	return &policy.Failure{
		Category: policy.CategoryNetwork, Code: policy.FailureOf(err).Code, OutcomeUnknown: unknown,
	}
}
