package dashboard

import (
	"net/url"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// maxRows is the number of causes and of tenants that the summary of a period has.
const maxRows = 10

// period says what happened to a topic, a tenant or both between two times.
type period struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`

	outbox.PeriodStats

	Causes  []periodCause  `json:"causes"`  // the largest, with all their tenants and types
	Tenants []periodTenant `json:"tenants"` // those with most affected messages

	Topic    string        `json:"-"`
	TenantID string        `json:"-"`
	Step     time.Duration `json:"-"`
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

// readPeriod reads a period. It extends it to whole minutes, so that its links select what it has
// counted.
func readPeriod(db *gorm.DB, p outbox.Plugin, o outbox.PeriodOptions) (*period, error) {
	o.From, o.To = o.From.UTC().Truncate(time.Minute), roundUp(o.To.UTC(), time.Minute)
	stats, err := p.StatsByPeriod(db, o)
	if err != nil {
		return nil, err
	}
	found := &period{
		From: o.From, To: o.To, PeriodStats: stats, Topic: o.Topic, TenantID: o.TenantID,
		Step: o.Step, Causes: []periodCause{}, Tenants: []periodTenant{},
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
	for _, c := range firstRows(health.Causes(health.WithoutTypes(stats.Causes))) {
		cause := periodCause{FailureGroup: c.FailureGroup}
		if o.TenantID == "" {
			cause.Suspect = c.Tenants.Suspect()
		}
		found.Causes = append(found.Causes, cause)
	}
	found.PeriodStats.Causes = nil // there can be many, and a period may be cached
	return found, nil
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

// Charts reports whether the pages of topics can show the period. They have all tenants.
func (p *period) Charts() bool { return p.TenantID == "" && p.To.Sub(p.From) <= maxPeriod }

// Troubled reports whether an attempt has failed or a message was affected.
func (p *period) Troubled() bool { return p.Attempts().Failed > 0 || len(p.Causes) > 0 }

// Messages returns the filter for the messages of the period. The pairs are further names and
// values.
func (p *period) Messages(pairs ...string) url.Values {
	q := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		q.Add(pair[0], pair[1])
	}
	q.Add("topic", p.Topic)
	q.Add("tenant", p.TenantID)
	q.Set("from", iso(p.From))
	q.Set("to", iso(p.To))
	return filterQuery(q)
}

// outcome is a count in the summary of a period.
type outcome struct {
	Label string
	Count int64
	Tone  string     // CSS class
	Query url.Values // selects exactly its messages; nil if no filter does
}

// Outcomes returns the counts of the summary.
func (p *period) Outcomes() []outcome {
	dead := p.Messages("status", "rejected", "status", "failed", "status", "expired")
	if p.Suppressed > 0 || p.Partial() { // the list would have suppressed messages too
		dead = nil
	}
	all := []outcome{
		{"Sent at once", p.Sent, "", nil},
		{"Sent late or after a retry", p.Late, "warn", nil},
		{"Still waiting", p.Waiting, "", p.Messages("status", "pending", "status", "processing")},
		{"Dead or expired", p.Dead, "bad", dead},
		{"Bounced", p.Bounced, "bad", p.Messages("report", "bounced")},
	}
	for i, o := range all {
		if o.Count == 0 {
			all[i].Tone, all[i].Query = "", nil
		}
	}
	return all
}

// Name returns the category and the code, or what it means to have none.
func (c periodCause) Name() string {
	if c.Category == "" {
		return "Delayed without a failed attempt"
	}
	return errorName(c.Category, c.Code)
}

// summary is a period with the page of its database.
type summary struct {
	*period
	Page layout
}

// Summary returns the input of the template "summary".
func (l layout) Summary(p *period) summary { return summary{p, l} }
