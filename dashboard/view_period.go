package dashboard

import (
	"net/url"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// maxRows is the maximum number of causes, and of tenants, that the summary of a period lists.
const maxRows = 10

// period says what happened to a topic, a tenant or both between two times.
type period struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`

	outbox.PeriodStats

	Causes  []periodCause  `json:"causes"`  // the most frequent, summed over tenants and types
	Tenants []periodTenant `json:"tenants"` // those with the most affected messages

	Earlier *earlier `json:"earlier,omitempty"` // nil if the request has not asked for it

	Topic    string        `json:"-"`
	TenantID string        `json:"-"`
	Step     time.Duration `json:"-"`
	Lifetime bool          `json:"-"` // it covers all of a tenant's messages; ignore From and To

	scan   scan
	alarms *alarms // nil without a verdict
}

// earlier says what happened in a period to the messages that were enqueued before it.
type earlier struct {
	outbox.EarlierStats

	Causes []periodCause `json:"causes"` // the most frequent, summed over tenants and types

	first time.Time // when the oldest affected message was enqueued
}

// periodCause is a cause of affected messages.
type periodCause struct {
	outbox.FailureGroup

	Suspect health.Share `json:"-"`
}

// periodTenant counts the affected messages of a tenant.
type periodTenant struct {
	TenantID string `json:"tenant_id"`
	Affected int64  `json:"affected"`
}

// newPeriod converts the result of a scan for display. The times in o must be whole minutes, so
// that the page's links select exactly the messages that were counted.
func newPeriod(o outbox.PeriodOptions, stats outbox.PeriodStats, s scan) *period {
	found := &period{
		From: o.From, To: o.To, PeriodStats: stats, Topic: o.Topic, TenantID: o.TenantID,
		Step: o.Step, Causes: largestCauses(o, stats.Causes), Tenants: []periodTenant{}, scan: s,
	}
	tenants := health.Tally{}
	for _, g := range stats.Causes {
		if g.TenantID != "" && o.TenantID == "" {
			tenants[g.TenantID] += g.Count
		}
	}
	for _, t := range firstRows(tenants.Sorted()) {
		found.Tenants = append(found.Tenants, periodTenant{t.Name, t.Count})
	}
	if o.Earlier {
		found.Earlier = newEarlier(o, stats.Earlier)
	}
	// Drop the full lists, because they can be long and the period may be cached.
	found.PeriodStats.Causes, found.PeriodStats.Earlier = nil, outbox.EarlierStats{}
	found.ByTopic = nil
	return found
}

func newEarlier(o outbox.PeriodOptions, stats outbox.EarlierStats) *earlier {
	e := &earlier{EarlierStats: stats, Causes: largestCauses(o, stats.Causes), first: o.From}
	for _, g := range stats.Causes {
		if g.First.Before(e.first) {
			e.first = g.First
		}
	}
	e.EarlierStats.Causes, e.ByTopic = nil, nil
	return e
}

// largestCauses sums each cause over its tenants and types, and returns the most frequent causes.
func largestCauses(o outbox.PeriodOptions, groups []outbox.TenantFailures) []periodCause {
	causes := []periodCause{}
	for _, c := range firstRows(health.Causes(health.WithoutTypes(groups))) {
		cause := periodCause{FailureGroup: c.FailureGroup}
		if o.TenantID == "" {
			cause.Suspect = c.Tenants.Suspect()
		}
		causes = append(causes, cause)
	}
	return causes
}

func firstRows[T any](rows []T) []T { return rows[:min(maxRows, len(rows))] }

func roundUp(t time.Time, unit time.Duration) time.Time { return t.Add(unit - 1).Truncate(unit) }

// Partial reports whether the count has stopped before it reached the period's first message.
func (p *period) Partial() bool { return p.Since.After(p.From) }

// Attempts adds up the buckets.
func (p *period) Attempts() (all outbox.PeriodBucket) {
	for _, b := range p.Buckets {
		all.Sent += b.Sent
		all.Failed += b.Failed
		all.Affected += b.Affected
	}
	return all
}

// Counted reports whether the attempts of the whole period are known.
func (p *period) Counted() bool {
	if p.TenantID != "" {
		return p.Since.IsZero()
	}
	return !p.CountedSince.IsZero() && !p.CountedSince.After(p.From)
}

// Charts reports whether a topic's page can show this period. That page covers all tenants, and at
// most maxPeriod.
func (p *period) Charts() bool { return p.TenantID == "" && p.To.Sub(p.From) <= maxPeriod }

// Messages returns the filter for the messages of the period. The pairs are further names and
// values.
func (p *period) Messages(pairs ...string) url.Values {
	q := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		q.Add(pair[0], pair[1])
	}
	q.Add("topic", p.Topic)
	q.Add("tenant", p.TenantID)
	if !p.Lifetime {
		q.Set("from", iso(p.From))
		q.Set("to", iso(p.To))
	}
	return filterQuery(q)
}

// Name returns the cause for people.
func (c periodCause) Name() string { return causeName(c.Category, c.Code) }

// summary pairs a period with the layout of its database, which its links need.
type summary struct {
	*period
	Page layout
}

// Summary returns the input of the template "summary".
func (l layout) Summary(p *period) summary { return summary{p, l} }

// outcome is a count in the summary of a period.
type outcome struct {
	Label   string
	Count   int64
	Partial bool   // there may be more
	Tone    string // CSS class
	Link    string // the list of exactly its messages; empty if no filter selects them
}

// outcome returns one count of the summary. It links to the messages that q selects, unless q is
// nil or the count is zero.
func (s summary) outcome(label string, n int64, partial bool, tone string, q url.Values) outcome {
	o := outcome{Label: label, Count: n, Partial: partial}
	if n > 0 {
		o.Tone = tone
	}
	if n > 0 && q != nil {
		o.Link = s.Page.With("messages", q)
	}
	return o
}

// Outcomes returns the counts of the messages that were enqueued in the period.
func (s summary) Outcomes() []outcome {
	partial := s.Partial()
	waiting := s.Messages("status", "pending", "status", "processing")
	dead := s.Messages("status", "rejected", "status", "failed", "status", "expired")
	if s.Suppressed > 0 || partial { // the list could include suppressed messages, unlike the count
		dead = nil
	}
	tone := s.alarms.tone
	return []outcome{
		s.outcome("Sent at once", s.Sent, partial, "", nil),
		s.outcome("Sent late or after a retry", s.Late, partial, tone("warn", "late"),
			s.Messages("late", "1")),
		s.outcome("Still waiting", s.Waiting, partial, tone("", "overdue"), waiting),
		s.outcome("Dead or expired", s.Dead, partial, tone("bad", "dead", "expired"), dead),
		s.outcome("Bounced", s.Bounced, partial, tone("bad", "bounced"),
			s.Messages("report", "bounced")),
		s.outcome("Reported as failed", s.ReportedFailed, partial, tone("bad", "reported_failed"),
			s.Messages("report", "failed")),
	}
}

// Empty reports whether no message that was enqueued in the period has been counted.
func (p *period) Empty() bool { return p.Sent+p.Late+p.Waiting+p.Dead == 0 }

// EarlierOutcomes returns the counts of the messages that were enqueued before the period.
func (s summary) EarlierOutcomes() []outcome {
	e := s.Earlier
	q := s.Messages("trouble_from", iso(s.From), "trouble_to", iso(s.To))
	q.Set("to", iso(s.From))
	q.Del("from")
	// A lower bound keeps the list from scanning the rest of the table.
	if e.Complete && e.first.Unix() > 0 {
		q.Set("from", iso(e.first.Truncate(time.Minute)))
	}
	return []outcome{
		s.outcome("Sent on time", e.Sent, !e.Complete, "", nil),
		s.outcome("Overdue, dead or undelivered", e.Affected, !e.Complete,
			s.alarms.earlierTone(), q),
	}
}

// causeListing is a list of causes in a summary.
type causeListing struct {
	summary
	Label  string
	Rows   []periodCause
	Capped bool // the counts may be too low
}

// Listing returns the input of the template "periodCauses".
func (s summary) Listing(label string, rows []periodCause, capped bool) causeListing {
	return causeListing{s, label, rows, capped}
}
