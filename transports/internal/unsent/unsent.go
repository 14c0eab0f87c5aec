// Package unsent passes on the failures of the application's functions that run before a request,
// such as those that render a message or look up its credentials.
package unsent

import "github.com/gorm-outbox/outbox/policy"

// Failure returns err, which must contain a [policy.Failure]. If that is joined with a cause that
// looks like a lost response, such as the timeout of a query, the result is a copy that wraps err.
// The outcome then stays as the application has reported it.
func Failure(err error) error {
	f := policy.FailureOf(err)
	if own, _ := policy.AsFailure(err); own.OutcomeUnknown == f.OutcomeUnknown {
		return err
	}
	f.OutcomeUnknown, f.Err = false, err
	return &f
}
