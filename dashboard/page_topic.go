package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// topicView is the page of one topic.
type topicView struct {
	Topic   topic               `json:"topic"`
	Lanes   []outbox.LaneState  `json:"lanes"` // the topic's held lanes
	Rates   []outbox.TenantRate `json:"rates"` // the rates of its tenants
	Tenants outbox.TenantShares `json:"tenants"`
	Period  *period             `json:"period"`

	// TenantsUnknown is set if there was no time left to count the tenants.
	TenantsUnknown bool `json:"tenants_unknown,omitempty"`

	Last    string     `json:"-"` // the name of a recent period; empty if from and to select it
	Query   url.Values `json:"-"`
	Problem string     `json:"-"` // what is wrong with the period
}

// topicPage shows a topic's state and its busiest tenants. It covers all tenants, so permission for
// one tenant is not enough.
func (h *Handler) topicPage(r *http.Request) (view, error) {
	name := r.URL.Query().Get("topic")
	if err := h.authorize(r, Action{Verb: View, Topic: name}); err != nil {
		return view{}, err
	}
	now, err := h.stats(r.Context())
	if err != nil {
		return view{}, err
	}
	stats := outbox.TopicStats{Topic: name} // a topic without messages has no statistics
	for _, t := range now.topics {
		if t.Topic == name {
			stats = t
		}
	}
	data := topicView{
		Topic: newTopic(stats, now, h.overview.history()), Lanes: []outbox.LaneState{},
		Rates: []outbox.TenantRate{},
	}
	for _, lane := range now.lanes {
		if lane.Topic == name {
			data.Lanes = append(data.Lanes, lane)
		}
	}
	for _, rate := range now.rates {
		if rate.Topic == name {
			data.Rates = append(data.Rates, rate)
		}
	}
	page := view{Template: "topic", Title: "Topic " + name}
	if name != "" {
		page.Status, err = h.readHistory(r, &data)
	}
	if err == nil { // last, because the page can do without them
		data.Topic.reports = h.readReports(r)
	}
	// Only the last hour is cheap enough to refresh.
	page.Live, page.Data = data.Last == recent[0].Name, data
	return page, err
}

// readHistory adds the period and the tenants to a topic's page. If the period cannot be read, the
// page shows the problem, and status is the HTTP status for it. Otherwise status is zero.
func (h *Handler) readHistory(r *http.Request, v *topicView) (status int, err error) {
	db, p := h.db.WithContext(r.Context()), h.options.Plugin
	v.Query = r.URL.Query()
	if len(only(v.Query, "from", "to")) == 0 {
		v.Last = cmp.Or(v.Query.Get("last"), recent[0].Name)
	}
	if v.Last == recent[0].Name { // the page refreshes itself, so it gets only a quick scan
		v.Period, err = h.lastHours.of(v.Topic.Topic, func(topic string) (*period, error) {
			return v.readPeriod(db, p, topic, scan{})
		})
	} else {
		s, end := h.beginScan(r)
		v.Period, err = v.readPeriod(db, p, v.Topic.Topic, s)
		end()
	}
	if err != nil {
		if status, v.Problem, err = h.problem(r, err); err != nil {
			return 0, err
		}
	}
	return status, h.readTenants(r.Context(), v)
}

// readTenants adds the busiest tenants of a topic. Counting them takes one statement, which can run
// for seconds on a busy server. If it needs more than 90% of the remaining time, the page is shown
// without them.
func (h *Handler) readTenants(ctx context.Context, v *topicView) (err error) {
	deadline, _ := ctx.Deadline() // serve gives every request a deadline
	limit := deadline.Add(-time.Until(deadline) / 10)
	ctx, cancel := context.WithDeadline(ctx, limit)
	defer cancel()
	v.Tenants, err = h.tenants.of(v.Topic.Topic, func(topic string) (outbox.TenantShares, error) {
		return h.options.Plugin.TopTenants(h.db.WithContext(ctx), topic)
	})
	if err != nil && !time.Now().Before(limit) {
		v.Tenants, v.TenantsUnknown = outbox.TenantShares{}, true
		return nil
	}
	return err
}

// recentPeriod is a period that ends now.
type recentPeriod struct {
	Name   string
	length time.Duration
}

// recent are the periods that the page of a topic offers. The first is the default.
var recent = []recentPeriod{{"hour", time.Hour}, {"day", day}, {"week", week}}

const (
	week = 7 * day
	// maxPeriod is how long attempts are kept.
	maxPeriod = week + day
)

// readPeriod reads the period that the query selects.
func (v *topicView) readPeriod(
	db *gorm.DB, p outbox.Plugin, topic string, s scan,
) (*period, error) {
	now, err := p.Now(db)
	if err != nil {
		return nil, err
	}
	o, err := choosePeriod(v.Last, v.Query, now)
	if err != nil {
		return nil, err
	}
	o.From, o.To = o.From.UTC(), o.To.UTC()
	o.Topic, o.ScanFor, o.Earlier = topic, s.duration(db.Statement.Context), s.earlier
	stats, err := p.StatsByPeriod(db, o)
	if err != nil {
		return nil, err
	}
	return newPeriod(o, stats, s), nil
}

// ContinueTopic returns the form that continues the summary of a topic, or nil.
func (l layout) ContinueTopic() *continuation {
	v := l.Data.(topicView)
	q := only(v.Query, "topic", "from", "to")
	if v.Last != "" {
		q.Set("last", v.Last)
	}
	return l.continuation("topic", q, v.Period)
}

// choosePeriod returns the recent period that last names or, if last is empty, the period between
// the query's from and to. Its times are whole minutes.
func choosePeriod(last string, q url.Values, now time.Time) (o outbox.PeriodOptions, err error) {
	if last != "" {
		i := slices.IndexFunc(recent, func(p recentPeriod) bool { return p.Name == last })
		if i < 0 {
			return o, refusal{http.StatusBadRequest, "Set last to hour, day or week."}
		}
		o.Step = stepFor(recent[i].length, maxBars)
		o.To = roundUp(now, o.Step)
		o.From = o.To.Add(-recent[i].length)
		return o, nil
	}
	f, err := parseFilter(only(q, "from", "to"))
	if err != nil {
		return o, err
	}
	o.From = f.EnqueuedFrom.Truncate(time.Minute)
	o.To = roundUp(cmp.Or(f.EnqueuedTo, now), time.Minute)
	if o.From.IsZero() || !o.From.Before(o.To) || o.To.Sub(o.From) > maxPeriod {
		return o, refusal{
			http.StatusBadRequest, "Enter a period that begins before it ends, of at most a week.",
		}
	}
	o.Step = stepFor(o.To.Sub(o.From), maxBars)
	return o, nil
}

// Recent returns the periods that the page offers.
func (topicView) Recent() []recentPeriod { return recent }

// Times returns the fields for the period.
func (v topicView) Times() []timeField {
	q := v.Query
	if v.Period != nil {
		q = v.Period.Messages()
	}
	fields := timeFields(q, "from", "to")
	fields[0].Label, fields[1].Label = "From", "Until"
	return fields
}

// Held returns the hold of the topic or of one of its tenants, or nil.
func (v topicView) Held(tenant string) *outbox.LaneState {
	i := slices.IndexFunc(v.Lanes, func(l outbox.LaneState) bool {
		return l.TenantID == tenant && l.Type == ""
	})
	if i < 0 {
		return nil
	}
	return &v.Lanes[i]
}

// Rate returns a tenant's limit in messages per second, or zero if it has none.
func (v topicView) Rate(tenant string) float64 {
	for _, rate := range v.Rates {
		if rate.TenantID == tenant {
			return rate.PerSecond
		}
	}
	return 0
}

// Share returns a tenant's percentage of the topic's newest messages.
func (v topicView) Share(t outbox.TenantShare) int64 {
	return 100 * t.Messages / max(1, v.Tenants.Messages)
}
