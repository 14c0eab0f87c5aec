package email

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// Fallback returns a sender for two providers. It sends through first, and through second if first
// has certainly not accepted the e-mail because of a fault of the provider or the account: it is
// down, refuses the login, or its quota is used up. A refused or deferred recipient, and a limit
// that ends within ten seconds, stay with first.
//
// If the outcome is unknown, for example because the answer was lost, first may have accepted the
// e-mail. This attempt and the later ones then use only first, which may recognise the repeat. If
// the answer of second is lost, the e-mail may arrive twice, because the later attempts use first.
// A server error (5xx) of Resend is such an unknown outcome. E-mails are sent one by one, even if
// first is a [BatchSender].
//
// If both fail, the result is the failure with the shorter wait, unless that of second is permanent
// or its outcome unknown. If first or second is nil, Fallback returns nil, which [New] refuses.
func Fallback(first, second Sender) Sender {
	if isNil(first) || isNil(second) {
		return nil
	}
	return SenderFunc(func(ctx context.Context, e Email) (string, error) {
		id, err := first.Send(ctx, e)
		if !e.UnknownSince.IsZero() || !providerFailed(err) || brief(err) || ctx.Err() != nil {
			return id, err
		}
		id, otherErr := second.Send(ctx, e)
		if !providerFailed(otherErr) ||
			policy.FailureOf(otherErr).RetryAfter <= policy.FailureOf(err).RetryAfter {
			return id, otherErr
		}
		return "", err
	})
}

// providerFailed reports whether err is a fault that is not due to the e-mail, and after which it
// has certainly not been accepted.
func providerFailed(err error) bool {
	if policy.Classify(err) != policy.Transient {
		return false
	}
	_, said := policy.AsFailure(err)
	f := policy.FailureOf(err)
	// an error that says nothing about its cause may be a lost answer
	known := said || f.Category == policy.CategoryNetwork
	return known && !f.OutcomeUnknown && !f.RetryAlone && !f.Unattempted
}

// brief reports whether err is a rate limit that ends within seconds.
func brief(err error) bool {
	f := policy.FailureOf(err)
	return f.Category == policy.CategoryRateLimited && f.RetryAfter > 0 &&
		f.RetryAfter <= 10*time.Second
}
