package policy

import (
	"errors"
	"math"
	"time"
)

// Rate limits how fast a topic's deliveries start across all processes. It is a token bucket:
// tokens accrue at PerSecond up to Burst, and each message takes one. The zero value means no
// limit.
//
// Messages take their tokens when they are claimed, so after the senders have stalled, a few more
// than Burst can start together. A crash loses the tokens of the claimed messages. Retries and
// throttled calls take tokens too, so leave room for them if Burst is a quota.
type Rate struct {
	// PerSecond is the rate, from 0.001 to 1,000,000. Zero means no limit.
	PerSecond float64
	// Burst is the number of messages that can start at once, from 1 to 1,000,000. Defaults to a
	// tenth of PerSecond, and at least 1.
	Burst int
	// PerTenant applies the rate to each tenant separately.
	PerTenant bool
}

// Limits of [Rate].
const (
	minPerSecond = 0.001
	maxPerSecond = 1e6
	maxBurst     = 1e6
)

// WithDefaults returns r with a zero Burst set to its default.
func (r Rate) WithDefaults() Rate {
	if r.Burst == 0 {
		r.Burst = max(int(r.PerSecond/10), 1)
	}
	return r
}

// Validate returns one error that lists every problem with r, or nil.
func (r Rate) Validate() error {
	if r == (Rate{}) {
		return nil
	}
	var found problems
	found.unless(r.PerSecond >= minPerSecond && r.PerSecond <= maxPerSecond, // also refuses NaN
		"rate is %v per second, must be %v to %v", r.PerSecond, minPerSecond, maxPerSecond)
	found.unless(r.Burst >= 0 && r.Burst <= maxBurst,
		"rate has a burst of %d, must be 1 to %d", r.Burst, int(maxBurst))
	return errors.Join(found...)
}

// Wait returns the time until half the burst is available, given the current number of tokens.
// Requesting tokens sooner costs more statements, and requesting them later may waste tokens.
func (r Rate) Wait(tokens float64) time.Duration {
	enough := math.Max(float64(r.WithDefaults().Burst)/2, 1)
	seconds := math.Max(enough-tokens, 0) / r.PerSecond
	return max(time.Duration(seconds*float64(time.Second)), time.Millisecond)
}
