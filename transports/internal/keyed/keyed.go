// Package keyed keeps the request of a keyed batch the same when it is repeated.
//
// A transport leaves a message out of a request if it cannot prepare it. If that failure is
// transient, the request and its repeat can have different messages and so different keys, and the
// provider sends all of them twice.
package keyed

import (
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// MustWait reports whether the whole call must fail with err, the error of preparing d. That is so
// if d may have been part of an accepted request, and can be prepared later.
func MustWait(d outbox.Delivery, err error) bool {
	return transient(err) && !d.UnknownSince.IsZero()
}

// Failed returns the result of a call whose request has failed with err. results has the errors of
// the messages that were left out. If the provider may have accepted the request, those with a
// transient error keep it, which takes them out of the repeat.
func Failed(results []outbox.BatchResult, err error) ([]outbox.BatchResult, error) {
	leftOut := func(r outbox.BatchResult) bool { return transient(r.Err) }
	if !policy.FailureOf(err).OutcomeUnknown || !slices.ContainsFunc(results, leftOut) {
		return nil, err
	}
	for i := range results {
		if results[i].Err == nil {
			results[i].Err = err
		}
	}
	return results, nil
}

func transient(err error) bool { return policy.Classify(err) == policy.Transient }
