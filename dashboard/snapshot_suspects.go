package dashboard

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// suspect is a tenant that owns most of the messages that have failed with one cause.
type suspect struct {
	Topic    string `json:"topic"`
	Type     string `json:"type,omitempty"`
	Category string `json:"category"`
	Code     string `json:"code"`
	Dead     bool   `json:"dead"` // the messages are dead rather than waiting for a retry
	TenantID string `json:"tenant_id"`
	Count    int64  `json:"count"`
}

// suspectOf returns the suspect of a cause. Its Count is zero if there is none.
func suspectOf(c health.Cause, dead bool) suspect {
	share := c.Tenants.Suspect()
	return suspect{c.Topic, c.Type, c.Category, c.Code, dead, share.Name, share.Count}
}

// blame is the input of the template "blame".
type blame struct {
	Topic, TenantID string
	Count           int64
	Page            layout

	reports bool // the messages were sent, and then reported as bounced or failed
}

// Blame returns the input of the template "blame" for a tenant that owns n of the failed messages
// in a topic.
func (l layout) Blame(topic, tenant string, n int64) blame {
	return blame{Topic: topic, TenantID: tenant, Count: n, Page: l}
}

// For returns a copy of b for messages that have failed with this category.
func (b blame) For(category string) blame {
	b.reports = isReport(category)
	return b
}

// Advised reports whether the page should suggest pausing the tenant. It reads the evidence on
// demand, because most pages name no tenant, and neither scripts nor users who may not pause get
// this advice.
func (b blame) Advised() bool {
	if !b.Page.May(Pause, b.Topic, b.TenantID) {
		return false
	}
	all := health.NewSample()
	for _, page := range b.Page.Sources() {
		sample, err := page.site.sample(page.request.Context(), b.Topic)
		if err != nil {
			return false
		}
		all.Add(sample)
	}
	return all.Blames(b.TenantID, b.reports)
}

// readSample returns the most recently attempted records of a topic. They are cached for at least
// keepDiagnosis.
func (h *Handler) readSample(ctx context.Context, topic string) (*health.Sample, error) {
	return h.samples.of(topic, func(topic string) (*health.Sample, error) {
		return health.ReadSample(h.db.WithContext(ctx), h.options.Plugin, topic)
	})
}

// diagnosis names the causes of a topic's problems, and the tenants that are responsible.
type diagnosis struct {
	Failing  suspect // for the messages that wait for a retry
	Rejected suspect // for those that were rejected or have expired

	Rejections health.Cause  // the most frequent cause of the latter
	Of         outbox.Filter // selects the messages with that cause

	bounces bounces

	symptoms symptoms
	failing  int64     // the number of failing messages when the diagnosis was made
	until    time.Time // when the diagnosis expires
}

// symptoms are the problems of a topic that a tenant can cause.
type symptoms struct{ failing, rejecting, bouncing bool }

// keepDiagnosis is how long a diagnosis is reused. Making one reads the same messages as the
// statistics, so doing it for every refresh would double the load during an outage.
const keepDiagnosis = time.Minute

// diagnose finds the tenants that are responsible for each topic's problems. It ignores errors,
// because the result is only a hint.
func (h *Handler) diagnose(db *gorm.DB, now *snapshot) error {
	last := now.diagnoses
	now.diagnoses = map[string]diagnosis{}
	for _, stats := range now.topics {
		t := topic{TopicStats: stats}
		s := symptoms{t.Fails(), t.Rejecting, t.Bouncing()}
		if s == (symptoms{}) {
			continue
		}
		d := last[t.Topic]
		changed := 10*max(t.Failing-d.failing, d.failing-t.Failing) > d.failing
		if d.symptoms != s || changed || time.Now().After(d.until) {
			d = diagnosis{symptoms: s, failing: t.Failing, until: time.Now().Add(keepDiagnosis)}
			d.read(db, h.options.Plugin, t.Topic, now.lanes)
		}
		now.diagnoses[t.Topic] = d
	}
	return nil
}

func (d *diagnosis) read(db *gorm.DB, p outbox.Plugin, topic string, lanes []outbox.LaneState) {
	if d.symptoms.failing {
		cause, _ := health.WhyFailing(db, p, topic, lanes)
		d.Failing = suspectOf(cause, false)
	}
	if d.symptoms.rejecting {
		d.Rejections, d.Of, _ = health.WhyRejecting(db, p, topic)
		d.Rejected = suspectOf(d.Rejections, true)
	}
	if d.symptoms.bouncing {
		f := outbox.Filter{Topic: topic, EnqueuedFrom: time.Now().Add(-time.Hour)}
		d.bounces, _ = readBounces(db, p, f, false)
	}
}

// about returns the diagnosis with the topic's current counts, which may be newer.
func (d diagnosis) about(t outbox.TopicStats) diagnosis {
	d.Failing.Count = min(d.Failing.Count, t.Failing)
	d.bounces.Topic, d.bounces.Count, d.bounces.Capped = t.Topic, t.RecentBounced, t.RecentCapped
	return d
}
