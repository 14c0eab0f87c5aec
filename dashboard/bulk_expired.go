package dashboard

import (
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// expired are the messages that a redrive leaves out because they have expired, by cause.
type expired []outbox.FailureGroup

func (h *Handler) readExpired(r *http.Request, f outbox.Filter) (expired, error) {
	return health.LeftAsExpired(h.db.WithContext(r.Context()), h.options.Plugin, f)
}

// countExpired counts the messages of a redrive or a resend that have expired. It
// returns zero if they cannot be counted.
func (h *Handler) countExpired(r *http.Request, op operation) int64 {
	f := op.selection
	if op.Action == sendAgain {
		f.Statuses = []outbox.Status{outbox.StatusSent}
		f.PastExpiry, f.Limit = true, countLimit
		n, _ := h.tryCount(r, f)
		return n
	}
	left, _ := h.readExpired(r, f)
	return left.Total()
}

// readExpiredGroups finds the expired messages among the groups of the Failures page. That reads
// them again, so unless the page needs exact numbers, it is done only if the sample of a group has
// expired. It ignores errors, because a confirmation counts again.
func (h *Handler) readExpiredGroups(r *http.Request, f *failures, of outbox.Filter, exact bool) {
	if len(f.Groups) > 0 && (exact || h.hasExpiredSample(r, f.Groups)) {
		dead := of
		dead.EndedFrom = slices.MinFunc(f.Groups, func(a, b failureGroup) int {
			return a.First.Compare(b.First)
		}).First // the groups may be capped
		f.pastExpiry, _ = h.readExpired(r, dead)
	}
	if len(f.Failing) > 0 && h.hasExpiredSample(r, f.Failing) {
		of.Statuses = []outbox.Status{outbox.StatusPending}
		f.waitingPastExpiry, _ = h.readExpired(r, of)
	}
}

func (h *Handler) hasExpiredSample(r *http.Request, groups []failureGroup) bool {
	samples := outbox.Filter{PastExpiry: true, Limit: 1}
	for _, g := range groups {
		samples.IDs = append(samples.IDs, g.SampleID)
	}
	n, _ := h.tryCount(r, samples)
	return n > 0
}

// ExpiredQuery returns the filter for the messages that Expired counts, or nil if there are
// known to be none.
func (f failures) ExpiredQuery() url.Values {
	if f.Expired == 0 && !f.ExpiredCapped {
		return nil
	}
	q := maps.Clone(f.Query)
	q.Set("status", string(outbox.StatusExpired))
	return q
}

// Sendable reports whether a group may have a message that has not expired.
func (c causes) Sendable(g failureGroup) bool {
	n := g.Count
	for _, page := range c.Page.Sources() {
		all := page.Data.(failures).waitingPastExpiry
		if c.Dead {
			all = page.Data.(failures).pastExpiry
		}
		for _, gone := range all {
			if g.sameCause(failureGroup{FailureGroup: gone}) {
				n -= gone.Count
			}
		}
	}
	return n > 0 || g.Capped
}

// AllExpired reports whether no message of a list can be sent any more.
func (c causes) AllExpired() bool { return !slices.ContainsFunc(c.Groups, c.Sendable) }

// Total counts the messages.
func (e expired) Total() (n int64) {
	for _, g := range e {
		n += g.Count
	}
	return n
}

// Query returns the filter of a list of these messages, from that of their redrive.
func (expired) Query(redrive url.Values) url.Values {
	q := maps.Clone(redrive)
	q.Set("past_expiry", "1")
	if !q.Has("status") {
		q["status"] = []string{string(outbox.StatusRejected), string(outbox.StatusFailed)}
	}
	return q
}

// subtractFrom returns the groups without these messages, the largest first.
func (e expired) subtractFrom(groups []outbox.FailureGroup) []outbox.FailureGroup {
	for i, g := range groups {
		for _, gone := range e {
			if gone.Type == g.Type && causeOfGroup(gone) == causeOfGroup(g) {
				groups[i].Count -= gone.Count
			}
		}
	}
	slices.SortStableFunc(groups, func(a, b outbox.FailureGroup) int {
		return int(b.Count - a.Count)
	})
	return slices.DeleteFunc(groups, func(g outbox.FailureGroup) bool { return g.Count <= 0 })
}

// Unexpired counts the listed messages of a row that a redrive would send.
func (t causeTable) Unexpired(r *causeRow) int64 {
	n := r.Listed.N
	for _, page := range t.Page.Sources() {
		for _, g := range page.Data.(failures).pastExpiry {
			if causeOfGroup(g) == r.topicCause {
				n -= g.Count
			}
		}
	}
	return max(0, n)
}
