package outbox

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
)

// Before decides whether a message is sent now, deferred or dropped; see [TopicConfig].Before.
type Before = func(ctx context.Context, d Delivery) Decision

// Decision is what a [Before] decides about a message. The zero value sends it. If more than one
// field is set, Err takes precedence over Drop, and Drop over Until. It has nothing to do with
// [policy.Decision], which is about claims.
type Decision struct {
	// Until defers the message until this time, at most for a year. A time in the past sends it.
	// The attempt is not counted. Messages that are deferred to the same time are then delivered in
	// the order of their ids. Before decides again when the message is due.
	Until time.Time
	// Drop ends the message as rejected, with the category suppressed. The attempt is not counted.
	// [Redrive] with the Category suppressed delivers the message if Before then allows it.
	Drop bool
	// Code is the reason to store for a deferred or dropped message, such as "unsubscribed". It is
	// cut to 64 characters, and must not be private.
	Code string
	// Err reports that no decision was possible, for example because a query failed. The attempt
	// has then failed with this error, as if a transport had returned it, except that the outcome
	// is known.
	Err error
}

// Suppress returns a [Before] that drops messages to recipients who must not get them,
// for example because they have unsubscribed or their address bounced. lookup returns the reason,
// which is stored as the code, or an empty text if the message may be sent.
func Suppress(
	lookup func(ctx context.Context, d Delivery) (reason string, err error),
) Before {
	return func(ctx context.Context, d Delivery) Decision {
		reason, err := lookup(ctx, d)
		return Decision{Drop: reason != "", Code: reason, Err: err}
	}
}

// QuietHours returns a [Before] that defers messages which are due at night, or in
// other hours in which they would disturb, to the end of these hours. from and to are times of day,
// such as "22:00" and "08:00". zone returns the time zone of the recipient; nil means UTC. What
// clocks there show decides, also on days on which they change; see [policy.QuietUntil].
//
// QuietHours returns [ErrInvalid] if zone is nil, or if from and to are not two times of day.
func QuietHours(
	zone func(Delivery) *time.Location, from, to string,
) (Before, error) {
	begin, beginErr := timeOfDay(from)
	end, endErr := timeOfDay(to)
	switch {
	case beginErr != nil || endErr != nil || begin == end:
		return nil, check.Invalid(
			"the quiet hours are %q to %q, must be two different times of day "+
				`from "00:00" to "23:59"`, from, to)
	case zone == nil:
		return nil, check.Invalid("the zone given to QuietHours is nil")
	}
	return func(_ context.Context, d Delivery) Decision {
		now := time.Now().UTC()
		if z := zone(d); z != nil {
			now = now.In(z)
		}
		return Decision{Until: policy.QuietUntil(now, begin, end), Code: "quiet_hours"}
	}, nil
}

// timeOfDay parses a time like "22:00" and returns the time since midnight.
func timeOfDay(text string) (time.Duration, error) {
	t, err := time.Parse("15:04", text)
	return time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute, err
}

// Chain returns a [Before] that calls others in order. The first that does not send the message
// decides.
func Chain(before ...Before) Before {
	return func(ctx context.Context, d Delivery) Decision {
		for _, decide := range before {
			if decision := decide(ctx, d); decision.failure(time.Now()) != nil {
				return decision
			}
		}
		return Decision{}
	}
}

// longestDeferral keeps due times within the range that a database can store.
const longestDeferral = 365 * 24 * time.Hour

// failure returns the failure that settles the message, or nil if it is sent.
func (d Decision) failure(now time.Time) error {
	switch {
	case d.Err != nil:
		return d.Err
	case d.Drop:
		return &policy.Failure{Category: policy.CategorySuppressed, Code: d.Code}
	case d.Until.After(now):
		return &policy.Failure{
			Category: policy.CategoryDeferred, Code: d.Code, RetryAfter: d.Until.Sub(now),
			Unattempted: true,
		}
	default:
		return nil
	}
}

// before converts the Before function of a topic for the worker. It passes copies of the payload
// and the headers, so that the transport gets them unchanged.
func (t TopicConfig) before() worker.Before {
	if t.Before == nil {
		return nil
	}
	return func(ctx context.Context, c *store.Claim) (until time.Time, err error) {
		d := deliveryOf(c)
		d.Payload = slices.Clone(d.Payload)
		d.Headers = maps.Clone(d.Headers)
		decision := t.Before(ctx, d)
		now := time.Now()
		if decision.Err != nil {
			return time.Time{}, decision.Err
		}
		until = decision.Until
		if latest := now.Add(longestDeferral); until.After(latest) {
			until = latest
		}
		return until, decision.failure(now)
	}
}
