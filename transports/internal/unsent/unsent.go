// Package unsent passes on the failures of the application's functions that run before a request,
// such as those that render a message or look up its credentials.
package unsent

import "github.com/gorm-outbox/outbox/policy"

// Failure returns err, which must contain a [policy.Failure]. If that is joined with a cause that
// looks like a lost response, such as the timeout of a query, Failure wraps err so that the outcome
// stays as the application has reported it.
func Failure(err error) error {
	f := policy.FailureOf(err)
	if own, _ := policy.AsFailure(err); own.OutcomeUnknown == f.OutcomeUnknown {
		return err
	}
	f.OutcomeUnknown, f.Err = false, err
	return known{err, &f}
}

// known has the text of an error, and unwraps to the Failure that speaks for all of it.
type known struct {
	error
	failure *policy.Failure
}

// Unwrap returns the Failure.
func (k known) Unwrap() error { return k.failure }
