package policy

import (
	"errors"
	"math"
	"time"
)

// Defaults for the zero fields of [Backoff].
const (
	DefaultBase   = 30 * time.Second
	DefaultMax    = 6 * time.Hour
	DefaultFactor = 2.0
	DefaultJitter = 0.2
)

// maxDelay is the upper limit of [Backoff.Max]. It is far above any sensible wait and prevents
// overflow in the arithmetic.
const maxDelay = 365 * 24 * time.Hour

// Backoff computes the delay between attempts. The delay grows exponentially up to a maximum, and
// jitter keeps messages that failed together from being retried together. The zero value waits 30
// seconds, 1 minute, 2 minutes and so on up to 6 hours, each ±20%.
type Backoff struct {
	Base   time.Duration // delay after the first failure; defaults to 30 seconds
	Max    time.Duration // longest delay, before jitter; defaults to 6 hours
	Factor float64       // multiplier per attempt, at least 1; defaults to 2
	Jitter float64       // maximum random variation as a fraction, at most 1; defaults to 0.2
}

// WithDefaults returns b with its zero fields set to their defaults.
func (b Backoff) WithDefaults() Backoff {
	if b.Base == 0 {
		b.Base = DefaultBase
	}
	if b.Max == 0 {
		b.Max = DefaultMax
	}
	if b.Factor == 0 {
		b.Factor = DefaultFactor
	}
	if b.Jitter == 0 {
		b.Jitter = DefaultJitter
	}
	return b
}

// Validate returns one error that lists every problem with b, or nil. Zero fields are checked as
// their defaults.
func (b Backoff) Validate() error {
	var found problems
	b = b.WithDefaults()
	found.unless(b.Base > 0, "backoff base is %v, must be above 0", b.Base)
	found.unless(b.Max >= b.Base, "backoff max is %v, must be at least the base, %v", b.Max, b.Base)
	found.unless(b.Max <= maxDelay, "backoff max is %v, must be at most %v", b.Max, maxDelay)
	found.unless(b.Factor >= 1 && !math.IsInf(b.Factor, 0), // also refuses NaN
		"backoff factor is %v, must be a number of at least 1", b.Factor)
	found.unless(b.Jitter > 0 && b.Jitter <= 1,
		"backoff jitter is %v, must be above 0 and at most 1", b.Jitter)
	return errors.Join(found...)
}

// Delay returns how long to wait after the given attempt fails. Attempts count from 0, and a
// negative attempt is treated as 0. The delay is min(Max, Base × Factor^attempt), varied by up to
// ±Jitter. random, in [0, 1), picks a value in that range: 0 gives the shortest delay and 0.5 the
// midpoint. The result is positive for every attempt, including the largest int. b must pass
// [Backoff.Validate].
func (b Backoff) Delay(attempt int, random float64) time.Duration {
	b = b.WithDefaults()
	// In floating point the power becomes +Inf instead of overflowing, and Max replaces +Inf.
	wait := math.Min(float64(b.Base)*math.Pow(b.Factor, float64(max(attempt, 0))), float64(b.Max))
	wait *= 1 + b.Jitter*(2*random-1)
	return max(time.Duration(wait), 1)
}

// Span returns the time from the first to the last of the given number of attempts, ignoring jitter
// and the duration of the attempts. This is the longest outage that a message survives. It is 0 for
// fewer than two attempts. b must pass [Backoff.Validate].
func (b Backoff) Span(attempts int) time.Duration {
	b = b.WithDefaults()
	waits := float64(max(attempts, 1) - 1)
	if b.Factor == 1 {
		return saturated(waits * float64(b.Base))
	}
	// The waits below Max form a geometric series. All others are Max.
	shorter := math.Ceil(math.Log(float64(b.Max)/float64(b.Base)) / math.Log(b.Factor))
	shorter = min(shorter, waits)
	series := float64(b.Base) * (math.Pow(b.Factor, shorter) - 1) / (b.Factor - 1)
	return saturated(series + (waits-shorter)*float64(b.Max))
}

// saturated converts nanoseconds to a Duration, and returns the longest Duration if they do not
// fit.
func saturated(nanoseconds float64) time.Duration {
	if nanoseconds >= math.MaxInt64 {
		return math.MaxInt64
	}
	return time.Duration(math.Round(nanoseconds))
}
