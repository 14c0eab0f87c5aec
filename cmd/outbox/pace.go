package main

import (
	"math"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// pace is what slows down the messages of a redrive or a resend, and their earliest expiry.
type pace struct {
	rate     float64             // the value of --rate
	limits   []outbox.TenantRate // those that can apply to the messages
	ofTenant bool                // the filter names a tenant
	expiry   health.Expiry

	holds  []outbox.LaneState        // the held lanes that can have some of the messages
	behind map[outbox.Lane]time.Time // those that outlast the expiry of one, with that expiry
}

// readPace returns the pace of the messages that are to be queued. With copies, these are sent
// again. Errors are ignored, because nothing depends on the hints.
func (c *call) readPace(db *gorm.DB, o outbox.RedriveOptions, copies bool) pace {
	p := pace{rate: o.Rate, ofTenant: o.Filter.TenantID != ""}
	rates, _ := c.plugin.Rates(db)
	if lanes, _ := c.plugin.Lanes(db); len(lanes)+len(rates) > 0 {
		overlaps := health.Overlaps(db, c.plugin, o.Filter)
		p.limits = health.Limits(rates, overlaps)
		p.holds = slices.DeleteFunc(lanes, func(l outbox.LaneState) bool {
			return !overlaps(l.Lane)
		})
	}
	if p.rate > 0 || len(p.limits)+len(p.holds) > 0 {
		p.expiry, _ = health.ReadExpiry(db, c.plugin, o.Filter, copies)
		p.behind = health.ExpiriesBehind(db, c.plugin, o.Filter, copies, p.expiry.At, p.holds)
	}
	return p
}

// notePace names the limits that can delay n messages. It warns if the last of them starts after
// the earliest expiry, and reports whether it does.
func (c *call) notePace(p pace, n int64) (outlasts bool) {
	if n == 0 {
		return false
	}
	needed := math.Ceil(float64(n) / max(p.expiry.Left.Seconds(), 0.001))
	if outlasts = p.expiry.OutlastedBy(n, p.rate); outlasts {
		c.note("--rate outlasts the earliest expiry, at %s: messages that expire before their "+
			"turn are never sent; all are due in time with --rate %.0f or more",
			stamp(&p.expiry.At), needed)
	}
	for _, l := range p.holds {
		if at, expires := p.behind[l.Lane]; expires {
			outlasts = true
			c.note("the hold on %s outlasts the earliest expiry, at %s: messages that expire "+
				"before it ends are never sent", laneName(l.Lane), stamp(&at))
		}
	}
	var risk string
	if !p.expiry.At.IsZero() {
		risk = "; messages may expire behind that limit, and are then never sent"
	}
	for i, l := range p.limits {
		if i == health.NamedLimits && !p.ofTenant { // a tenant has at most one for each topic
			c.note(`further limits that can apply: %d; see "outbox rate"`, len(p.limits)-i)
			break
		}
		c.note(`tenant %s in topic %s is limited to %g per second%s; see "outbox rate"`,
			clean(l.TenantID), clean(l.Topic), l.PerSecond, risk)
		// Without a tenant, n also counts the messages of others.
		if p.ofTenant && p.expiry.OutlastedBy(n, l.PerSecond) {
			outlasts = true
			c.note("that limit outlasts the earliest expiry, at %s; these messages need %.0f "+
				"per second or more", stamp(&p.expiry.At), needed)
		}
	}
	return outlasts
}
