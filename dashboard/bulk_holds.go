package dashboard

import (
	"net/http"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/policy"
)

// holds are what can delay the messages that an action queues.
type holds struct {
	// Paused lists the pauses.
	Paused []outbox.LaneState `json:"paused,omitempty"`
	// Held lists the holds after a provider's failures. A retry does not end such a hold.
	Held []outbox.LaneState `json:"held,omitempty"`
	// Limited lists the limits that were set with SetRate.
	Limited []outbox.TenantRate `json:"limited,omitempty"`

	expiries map[outbox.Lane]time.Time // see health.ExpiriesBehind; set only in a confirmation
}

// ExpiryBehind returns when the first message expires that would still wait for a lane's hold, or
// nil if none is known to.
func (h holds) ExpiryBehind(l outbox.Lane) *time.Time {
	if at, expires := h.expiries[l]; expires {
		return &at
	}
	return nil
}

// holdsOver returns what can delay some of the messages that a filter selects. It leaves out the
// topics that the user has not selected and may not see. Like pauses, it returns nothing if the
// lanes cannot be read.
func (h *Handler) holdsOver(r *http.Request, f outbox.Filter) (found holds) {
	db, p := h.db.WithContext(r.Context()), h.options.Plugin
	lanes, _ := p.Lanes(db)
	rates, _ := p.Rates(db)
	if len(lanes)+len(rates) == 0 {
		return found
	}
	overlaps := health.Overlaps(db, p, f)
	shown := func(l outbox.Lane) bool {
		visible := Action{Verb: View, Topic: l.Topic, TenantID: f.TenantID}
		return overlaps(l) && (f.IDs != nil || f.Topic != "" || h.authorize(r, visible) == nil)
	}
	for _, l := range lanes {
		switch {
		case !shown(l.Lane):
		case l.Reason == policy.HoldPaused:
			found.Paused = append(found.Paused, l)
		default:
			found.Held = append(found.Held, l)
		}
	}
	found.Limited = health.Limits(rates, shown)
	return found
}

// ShownLimits returns the limits that a page names.
func (h holds) ShownLimits() []outbox.TenantRate {
	return h.Limited[:min(len(h.Limited), health.NamedLimits)]
}

// OtherLimits counts the limits that a page does not name.
func (h holds) OtherLimits() int64 { return int64(len(h.Limited) - len(h.ShownLimits())) }

// MayExpire reports whether one of the messages expires, or that is unknown.
func (c confirmation) MayExpire() bool { return !c.EarliestExpiry.IsZero() || c.ExpiryUnknown }

// MayExpire reports true, because the page of a result does not read the expiries again.
func (operation) MayExpire() bool { return true }

// Outlasts reports whether a limit lets the last message start only after the earliest expiry. That
// is calculated only if the filter names the tenant, because Count otherwise includes other ones.
func (c confirmation) Outlasts(limit outbox.TenantRate) bool {
	return c.Filter.Has("tenant") && c.expiry().OutlastedBy(c.Count, limit.PerSecond)
}

// Takes returns how long the messages take at a limit.
func (c confirmation) Takes(limit outbox.TenantRate) time.Duration {
	const longest = 100 * 365 * day // well within the range of a Duration
	seconds := min(float64(c.Count)/limit.PerSecond, longest.Seconds())
	return time.Duration(seconds * float64(time.Second)).Round(time.Second)
}
