package dashboard

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
)

// chooseRecent turns the parameter last into the start of a period, unless the filter has its own
// times. The page's links and actions then select the same messages however much later they are
// used. Other values of last are ignored.
func (h *Handler) chooseRecent(r *http.Request, f *failures) error {
	last := r.URL.Query().Get("last")
	i := slices.IndexFunc(recent, func(p recentPeriod) bool { return p.Name == last })
	if i < 0 || f.hasTimes() {
		return nil
	}
	now, err := h.options.Plugin.Now(h.db.WithContext(r.Context()))
	if err != nil {
		return err
	}
	f.last = recent[i].Name
	f.Query.Set("ended_from", iso(now.Add(-recent[i].length).Truncate(time.Minute)))
	return nil
}

// chartStep returns the duration of a bar for the period that [health.Evidence.SumUp] reads.
func chartStep(f outbox.Filter, now time.Time) time.Duration {
	if f.EndedFrom.IsZero() {
		return stepFor(week, maxBars)
	}
	to := f.EndedTo
	if to.IsZero() || to.Year() >= 9999 {
		to = now
	}
	// A Duration cannot hold the length of every period, so this counts in seconds.
	days := (to.Unix() - f.EndedFrom.Unix()) / int64(day/time.Second)
	if days >= maxBars {
		return time.Duration(days/maxBars+1) * day
	}
	return stepFor(to.Sub(f.EndedFrom).Truncate(time.Minute), maxBars)
}

func (f failures) hasTimes() bool { return f.Query.Has("ended_from") || f.Query.Has("ended_to") }

// during returns the filter with another recent period, or without a period if last is empty.
func (f failures) during(last string) url.Values {
	q := maps.Clone(f.Query)
	q.Del("ended_from")
	q.Del("ended_to")
	if last != "" {
		q.Set("last", last)
	}
	return q
}

// Tabs returns the periods that the page offers.
func (f failures) Tabs() []tab {
	tabs := []tab{{"Any time", f.during(""), !f.hasTimes()}}
	for _, p := range recent {
		tabs = append(tabs, tab{"Last " + p.Name, f.during(p.Name), p.Name == f.last})
	}
	return tabs
}
