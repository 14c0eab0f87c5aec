package dashboard

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// rateOption is one of the sending rates that the user can choose.
type rateOption struct {
	Value    float64 // messages per second
	Text     string
	Selected bool
	Outlasts bool // messages may expire before their turn
}

// Above spreadAbove messages, a redrive or a resend is spread over spreadOver, unless the user
// chooses something else or they expire too soon.
const (
	spreadAbove = 600
	spreadOver  = 10 * time.Minute
)

// choosesRate reports whether the action sends several messages.
func (c confirmation) choosesRate() bool {
	return c.Action.queues() && (c.Count > 1 || c.More)
}

// readExpiry adds the earliest expiry of the messages that an action queues. That reads them once
// more, so it gives up after half of the remaining time.
func (h *Handler) readExpiry(r *http.Request, c *confirmation, f outbox.Filter) {
	deadline, _ := r.Context().Deadline() // serve gives every request a deadline
	ctx, cancel := context.WithTimeout(r.Context(), time.Until(deadline)/2)
	defer cancel()
	db, p, copies := h.db.WithContext(ctx), h.options.Plugin, c.Action == sendAgain
	expiry, err := health.ReadExpiry(db, p, f, copies)
	c.EarliestExpiry, c.ExpiryUnknown = expiry.At, err != nil
	c.expiries = health.ExpiriesBehind(db, p, f, copies, expiry.At, slices.Concat(c.Paused, c.Held))
}

// Rates returns the rates to offer, the fastest first. It returns nil unless the action sends
// several messages.
func (c confirmation) Rates() []rateOption {
	if !c.choosesRate() {
		return nil
	}
	rates := []rateOption{{Text: "All at once"}}
	preselected := 0
	spreads := !retries(c.Filter["status"]) // a rate could make "Retry now" delay its messages
	offer := func(perSecond float64, text string, wanted bool) {
		// The user needs time to confirm, so a preselected rate must not be a close call.
		if spreads && wanted && !c.outlastsExpiry(perSecond/2) {
			preselected = len(rates)
		}
		rates = append(rates, rateOption{
			Value: perSecond, Text: text, Outlasts: c.outlastsExpiry(perSecond),
		})
	}
	if c.Count == 0 { // the count timed out, so no duration can be offered
		for _, perSecond := range []float64{100, 10, 1} {
			offer(perSecond, rate(perSecond), perSecond >= 10)
		}
	} else {
		for _, span := range []time.Duration{time.Minute, spreadOver, time.Hour, 6 * time.Hour} {
			perSecond := math.Ceil(float64(c.Count)/span.Seconds()*1000) / 1000
			offer(perSecond, "Over "+since(span)+", "+rate(perSecond),
				c.Count > spreadAbove && span <= spreadOver)
		}
	}
	if chosen, err := strconv.ParseFloat(c.rate, 64); err == nil && chosen >= 0 && chosen <= 1e6 {
		rates, preselected = c.withRate(rates, chosen)
	}
	rates[preselected].Selected = true
	return rates
}

// withRate returns the options with a rate that the user has chosen before, and its index. They can
// lack it, because they depend on the number of messages.
func (c confirmation) withRate(rates []rateOption, perSecond float64) ([]rateOption, int) {
	i := slices.IndexFunc(rates, func(o rateOption) bool { return o.Value == perSecond })
	if i >= 0 {
		return rates, i
	}
	for i = 1; i < len(rates) && rates[i].Value > perSecond; { // the first is "All at once"
		i++
	}
	return slices.Insert(rates, i, rateOption{
		Value: perSecond, Text: "As before, " + rate(perSecond),
		Outlasts: c.outlastsExpiry(perSecond),
	}), i
}

// outlastsExpiry reports whether a rate may make messages due after the earliest expiry. Any rate
// may if their number is unknown.
func (c confirmation) outlastsExpiry(perSecond float64) bool {
	return c.expiry().OutlastedBy(c.Count, perSecond) || c.More && !c.EarliestExpiry.IsZero()
}

func (c confirmation) expiry() health.Expiry {
	return health.Expiry{At: c.EarliestExpiry, Left: c.EarliestExpiry.Sub(c.Until)}
}

// TooSlow reports whether one of the offered rates outlasts the earliest expiry.
func (c confirmation) TooSlow() bool {
	return slices.ContainsFunc(c.Rates(), func(o rateOption) bool { return o.Outlasts })
}

// joinExpiry makes the earliest expiry cover the messages of another database too.
func (c *confirmation) joinExpiry(other confirmation) {
	at := other.EarliestExpiry
	if c.EarliestExpiry.IsZero() || !at.IsZero() && at.Before(c.EarliestExpiry) {
		c.EarliestExpiry = at
	}
	c.ExpiryUnknown = c.ExpiryUnknown || other.ExpiryUnknown
}
