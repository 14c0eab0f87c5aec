package dashboard

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/health"
)

// latestReports is the result of [health.Undelivered].
type latestReports struct {
	undelivered []string  // the topics whose latest messages did not arrive
	since       time.Time // when the period of those messages began
	unread      bool      // the database refused the query, or was too slow
}

// keptReports shares the latest reports among all viewers.
type keptReports struct {
	mu    sync.Mutex // held while they are read
	last  latestReports
	until time.Time // when they are read again
	read  time.Time // when that last succeeded
}

// reportsOutdated is how long a result is shown while no newer one can be read.
const reportsOutdated = 15 * time.Minute

// statsWithReports is like stats, but also finds the topics whose latest messages did not arrive.
// That reads more records than the statistics do, so only the pages that show the result call it.
func (h *Handler) statsWithReports(r *http.Request) (snapshot, error) {
	now, err := h.stats(r.Context())
	if err != nil {
		return now, err
	}
	now.reports = h.readReports(r)
	now.topics = slices.Clone(now.topics) // other requests share the original
	for _, name := range now.reports.undelivered {
		now.addTopic(name)
	}
	return now, nil
}

// readReports queries the database at most once a minute, even if that fails. It leaves three
// quarters of the request's remaining time to the page, and logs only the first error of a series.
func (h *Handler) readReports(r *http.Request) latestReports {
	if !isForPerson(r) { // the JSON does not have the result
		return latestReports{}
	}
	kept := &h.overview.reports
	kept.mu.Lock()
	defer kept.mu.Unlock()
	if time.Now().Before(kept.until) {
		return kept.last
	}
	deadline, _ := r.Context().Deadline() // serve gives every request a deadline
	// Other viewers get the result too, so the query continues if this one leaves.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), time.Until(deadline)/4)
	defer cancel()
	topics, since, err := health.Undelivered(h.db.WithContext(ctx), h.options.Plugin)
	if err != nil && !kept.last.unread {
		h.options.Logger.Warn("outbox: dashboard cannot read delivery reports", "error", err)
	}
	switch {
	case err == nil:
		kept.last, kept.read = latestReports{undelivered: topics, since: since}, time.Now()
	case time.Since(kept.read) < reportsOutdated: // one slow query must not turn the page green
		kept.last.unread = true
	default:
		kept.last = latestReports{unread: true}
	}
	kept.until = time.Now().Add(time.Minute)
	return kept.last
}
