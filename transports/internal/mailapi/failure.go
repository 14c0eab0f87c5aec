// Package mailapi has the decisions that the packages for email providers share. Its failures are
// for Postmark and Amazon SES. Neither API has an idempotency key, and both use the same HTTP
// statuses for a bad email and a bad account.
package mailapi

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// MaxRetryAfter limits the wait that a response can ask for.
const MaxRetryAfter = 24 * time.Hour

// Account returns the failure for a problem that a person must fix, and that may affect all emails.
func Account(code string) *policy.Failure {
	return &policy.Failure{
		Category: policy.CategoryCredentials, Code: code, RetryAfter: time.Minute,
	}
}

// Unpaid returns the failure for an account that requires payment.
func Unpaid(code string) *policy.Failure {
	return &policy.Failure{Category: policy.CategoryBilling, Code: code, RetryAfter: time.Hour}
}

// Throttled returns the failure for a rate limit or a quota.
func Throttled(code string, wait time.Duration) *policy.Failure {
	return &policy.Failure{Category: policy.CategoryRateLimited, Code: code, RetryAfter: wait}
}

// Unsendable returns the failure for an email that is rejected without a request.
func Unsendable(code string) error {
	return &policy.Failure{Category: policy.CategoryRejected, Code: code, Unattempted: true}
}

// ByStatus classifies a response that is neither a success nor an error that the sender knows. The
// code is the provider's, or empty if the response has none.
func ByStatus(status int, code string) *policy.Failure {
	foreignSuccess := status/100 == 2 && code == "" // as from a proxy, which may have passed it on
	code = cmp.Or(code, "http_"+strconv.Itoa(status))
	switch {
	case foreignSuccess, status == http.StatusRequestTimeout, status >= 500:
		return &policy.Failure{Category: policy.CategoryNetwork, Code: code, OutcomeUnknown: true}
	case status == http.StatusPaymentRequired:
		return Unpaid(code)
	case status == http.StatusRequestEntityTooLarge:
		return &policy.Failure{Category: policy.CategoryRejected, Code: code}
	case status == http.StatusTooManyRequests:
		return Throttled(code, time.Second)
	default:
		return Account(code)
	}
}
