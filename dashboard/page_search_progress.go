package dashboard

import (
	"cmp"
	"net/http"
	"time"

	"github.com/gorm-outbox/outbox"
)

// mayKnowOldest reports whether the user may learn when the oldest record was enqueued. It can
// belong to any topic and tenant.
func (h *Handler) mayKnowOldest(r *http.Request) bool {
	return h.options.Authorize(r, Action{Verb: View}) == nil
}

// progress returns the share of the search that is done, in percent of the time that it covers, or
// -1 if that is unknown.
func (s *searchRun) progress() int {
	f := s.options.Filter
	start, end := f.EnqueuedFrom, cmp.Or(f.EnqueuedTo, time.Now())
	if s.knowsOldest {
		// No record has an ID below 1, so this reads nothing but the oldest record's time.
		o := outbox.SearchOptions{
			Text: s.options.Text, Filter: f, Words: true, After: outbox.Record{ID: 1},
		}
		if found, err := s.plugin.Search(s.db, o); err == nil && found.Oldest.After(start) {
			start = found.Oldest
		}
	}
	if start.IsZero() || !start.Before(end) {
		return -1
	}
	share := end.Sub(cmp.Or(s.reached, end)).Seconds() / end.Sub(start).Seconds()
	percent := int(100 * min(max(share, 0), 1))
	switch {
	case s.defersPayloads():
		return percent / 2
	case s.pass == passPayloads:
		return 50 + percent/2
	}
	return percent
}

// progress returns the progress of a Fleet's search, which is that of its slowest database.
func (all parts) progress() int {
	least := 100
	for _, p := range all.answered() {
		if s := p.Result.(searched); s.Partial {
			least = min(least, s.percent)
		}
	}
	return least
}
