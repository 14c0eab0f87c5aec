package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// LeftAsExpired returns the messages that a redrive with this filter leaves out because they have
// expired, by cause.
func LeftAsExpired(
	db *gorm.DB, p outbox.Plugin, f outbox.Filter,
) (groups []outbox.FailureGroup, err error) {
	statuses := f.Statuses
	f.All, f.Limit, f.PastExpiry = false, 0, true
	f.Statuses = slices.DeleteFunc(slices.Clone(statuses),
		func(s outbox.Status) bool { return !s.Dead() })
	if statuses == nil || len(f.Statuses) > 0 {
		groups, err = p.Failures(db, f)
	}
	if err != nil || !slices.Contains(statuses, outbox.StatusPending) {
		return groups, err
	}
	f.Statuses = []outbox.Status{outbox.StatusPending}
	waiting, err := p.Failing(db, f)
	return append(groups, waiting...), err
}

// CountExpired counts the messages that match a filter for failures, but have ended as expired, so
// that no list of failures has them. It gives up after about half a second, and then sets capped.
func CountExpired(db *gorm.DB, p outbox.Plugin, f outbox.Filter) (n int64, capped bool, _ error) {
	if f.Statuses != nil || f.BlocksKey {
		return 0, false, nil
	}
	in, err := installed(db)
	if err != nil {
		return 0, false, err
	}
	return in.CountExpired(db, p, f)
}

// Expiry is the earliest time at which one of the messages of a redrive or a resend expires.
type Expiry struct {
	At   time.Time     // zero if none of them expires
	Left time.Duration // from when it was read until At, by the database's clock
}

// ReadExpiry returns the earliest expiry among the messages that Redrive would send with this
// filter or, with copies, that SendAgain would. It ignores the filter's Limit.
func ReadExpiry(db *gorm.DB, p outbox.Plugin, f outbox.Filter, copies bool) (Expiry, error) {
	in, err := installed(db)
	if err != nil {
		return Expiry{}, err
	}
	at, err := in.EarliestExpiry(db, p, f, copies)
	if err != nil || at.IsZero() {
		return Expiry{}, err
	}
	now, err := p.Now(db)
	return Expiry{at, at.Sub(now)}, err
}

// OutlastedBy reports whether the last of n messages becomes due after the expiry, if perSecond of
// them become due each second. A rate of zero makes all due at once.
func (e Expiry) OutlastedBy(n int64, perSecond float64) bool {
	return !e.At.IsZero() && perSecond > 0 && float64(n-1)/perSecond > e.Left.Seconds()
}

// ExpiriesBehind returns the lanes whose holds outlast the expiry of a selected message, each with
// the earliest expiry among its own messages. earliest is the result of [ReadExpiry] for the same
// arguments. Each lane can take a query, so it examines at most NamedLimits of them. The result is
// only a hint, so it ignores errors.
func ExpiriesBehind(
	db *gorm.DB, p outbox.Plugin, f outbox.Filter, copies bool, earliest time.Time,
	lanes []outbox.LaneState,
) map[outbox.Lane]time.Time {
	found, examined := map[outbox.Lane]time.Time{}, 0
	for _, l := range lanes {
		outlasts := func(at time.Time) bool {
			return !at.IsZero() && (l.Until == nil || !l.Until.Before(at))
		}
		if !outlasts(earliest) || examined == NamedLimits {
			continue
		}
		examined++
		at := earliest
		if !Covers(l.Lane, outbox.Lane{Topic: f.Topic, TenantID: f.TenantID, Type: f.Type}) {
			its := f
			its.All, its.Topic = false, l.Topic
			its.TenantID, its.Type = cmp.Or(l.TenantID, f.TenantID), cmp.Or(l.Type, f.Type)
			expiry, _ := ReadExpiry(db, p, its, copies)
			at = expiry.At
		}
		if outlasts(at) {
			found[l.Lane] = at
		}
	}
	return found
}
