package worker

import (
	"math/rand/v2"

	"github.com/gorm-outbox/outbox/policy"
)

// Classes overrides which failures are retried. A key is "category" or "category/code".
type Classes map[policy.Category]policy.Class

// of returns the class that is listed for a failure, or an empty one.
func (cs Classes) of(category policy.Category, code string) policy.Class {
	if class, listed := cs[category+"/"+policy.Category(code)]; listed {
		return class
	}
	return cs[category]
}

// applyClass gives a failure the class that is listed for it, and reports whether it has done so.
// spared means that the failure may be the fault of another message.
//
// It changes only the message's outcome. The lanes and the search in a batch need the original
// failure, or wrong credentials would close a breaker and be tried with each message.
func (v *Verdict) applyClass(classes Classes, c *claim, spared bool) (applied bool) {
	if len(classes) == 0 || v.Unattempted {
		return false
	}
	switch class := classes.of(v.Category, v.Code); {
	case class == policy.Permanent && !v.Unknown && !spared:
		v.Outcome = policy.Outcome{
			Status: policy.StatusRejected, Category: v.Category, Code: v.Code,
		}
	case class != policy.Transient || v.Unknown && c.atMostOnce:
		return false
	case v.Status == policy.StatusRejected || v.answer.Provider == policy.ProviderLimits:
		// The attempt must count, or a message that always fails would be retried forever.
		f := policy.FailureOf(v.Err)
		f.Class, f.Unattempted, f.RetryAlone = policy.Transient, false, true
		v.Outcome = policy.Settle(f, c.Attempt, c.MaxAttempts, c.settings.Backoff, rand.Float64())
	}
	return true
}
