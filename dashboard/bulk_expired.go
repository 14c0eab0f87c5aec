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
		for _, g := range page.Data.(failures).expired {
			if causeOfGroup(g) == r.topicCause {
				n -= g.Count
			}
		}
	}
	return max(0, n)
}
