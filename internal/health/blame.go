package health

import (
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

const (
	// sampleSize is the number of attempted records that a Sample has at most.
	sampleSize = 1000
	// sampleAmong is how many of the table's newest records ReadSample scans. No index has the
	// records of a topic, so a rare one would otherwise make it read the whole table.
	sampleAmong = 10_000
	// enoughOthers is the number of records from which other tenants are a fair comparison.
	enoughOthers = 5
	// succeededWithin is how recent a success must be to show that the provider works.
	succeededWithin = 5 * time.Minute
)

// Sample describes the newest attempted records of a topic, in one database or in several. Its
// tallies are by tenant.
type Sample struct {
	records, unsent, bounced Tally
	sent                     int64
	succeeding               bool // the topic had a success in the last minutes
}

// NewSample returns an empty sample.
func NewSample() *Sample { return &Sample{records: Tally{}, unsent: Tally{}, bounced: Tally{}} }

// ReadSample reads the sample of a topic.
func ReadSample(db *gorm.DB, p outbox.Plugin, topic string) (*Sample, error) {
	s := NewSample()
	newest, err := p.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true, Limit: 1}})
	if err != nil || len(newest) == 0 {
		return s, err
	}
	o := outbox.ListOptions{Filter: outbox.Filter{
		Topic: topic, IDFrom: max(0, newest[0].ID-sampleAmong), Many: true, Limit: sampleSize,
	}}
	for taken := 0; taken < sampleSize; {
		page, err := p.List(db, o)
		if err != nil {
			return nil, err
		}
		for _, r := range page {
			if taken < sampleSize && attempted(r) {
				s.take(r)
				taken++
			}
		}
		if len(page) < sampleSize {
			break
		}
		o.After = page[len(page)-1]
	}
	if s.sent == 0 {
		for _, m := range readAttempts(db, p, succeededWithin)[topic] {
			s.succeeding = s.succeeding || m.Sent > 0
		}
	}
	return s, nil
}

// attempted reports whether a record says how an attempt has ended.
func attempted(r outbox.Record) bool {
	if r.Status == outbox.StatusSent {
		return true
	}
	if r.LastErrorCategory == nil || r.Attempts == 0 {
		return false
	}
	category := policy.Category(*r.LastErrorCategory)
	return category != policy.CategorySuppressed && category != policy.CategoryDeferred
}

func (s *Sample) take(r outbox.Record) {
	s.records[r.TenantID]++
	if r.Status != outbox.StatusSent {
		s.unsent[r.TenantID]++
		return
	}
	s.sent++
	if report := r.ReportStatus; report != nil &&
		(*report == outbox.ReportBounced || *report == outbox.ReportFailed) {
		s.bounced[r.TenantID]++
	}
}

// Add adds the sample of another database.
func (s *Sample) Add(other *Sample) {
	for tenant, n := range other.records {
		s.records[tenant] += n
		s.unsent[tenant] += other.unsent[tenant]
		s.bounced[tenant] += other.bounced[tenant]
	}
	s.sent += other.sent
	s.succeeding = s.succeeding || other.succeeding
}

// Blames reports whether a tenant fails while the others do not, so that pausing it would help. In
// an outage for everybody, the tenant with most messages also has most failures. With reports, the
// failures are the messages that were sent and then reported as bounced or failed.
func (s *Sample) Blames(tenant string, reports bool) bool {
	if s.sent == 0 { // as with DeleteSent, which leaves only the failures
		return s.succeeding
	}
	failures := s.unsent
	if reports {
		failures = s.bounced
	}
	own, ownFailed := s.records[tenant], failures[tenant]
	others, othersFailed := s.records.total()-own, failures.total()-ownFailed
	return ownFailed > 0 && others >= enoughOthers && 2*othersFailed*own <= ownFailed*others
}
