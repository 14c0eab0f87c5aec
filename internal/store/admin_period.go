package store

import (
	"database/sql"
	"encoding/json"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// Period says what happened in a period. The root package describes its fields.
type Period struct {
	Buckets      []Bucket  // the counts for each interval of the period, in order
	CountedSince time.Time // the oldest minute for which counts of attempts are stored
	// Since is the time of enqueue at which reading stopped, so older records are not counted. It
	// is zero if all records were read.
	Since time.Time

	// These count the records that were enqueued in the period, by what became of them.
	Sent, Late, Waiting, Dead, Bounced, Suppressed int64

	Causes []TenantFailures // the late, overdue, dead and bounced records, grouped by cause
}

// Bucket has the counts for one of the equal intervals into which a period is divided.
type Bucket struct {
	Start    time.Time // when the interval begins, which is a whole minute
	Sent     int64     // attempts that succeeded
	Failed   int64     // attempts that failed
	Affected int64     // records enqueued in the interval that are late, overdue, dead or bounced
}

// lateAfter is how long after its due time a record is late.
const lateAfter = 5 * time.Minute

// periodCount is a Period while it is being counted.
type periodCount struct {
	Period

	from, to time.Time
	step     time.Duration
	overdue  time.Time // records that were due before this time are late
	causes   causes
}

// Period counts the attempts in the period from f.EnqueuedFrom to f.EnqueuedTo, and the selected
// records. These times and step are whole minutes. It reads records until the deadline.
func (s *Store) Period(
	db *gorm.DB, f Filter, step time.Duration, deadline time.Time,
) (_ Period, err error) {
	db = session(db)
	p := periodCount{from: f.EnqueuedFrom, to: f.EnqueuedTo, step: step, causes: causes{}}
	for at := p.from; at.Before(p.to); at = at.Add(step) {
		p.Buckets = append(p.Buckets, Bucket{Start: at})
	}
	if f.AnyTenant {
		_ = optional(db, func(db *gorm.DB) error { // the role may lack the privilege
			return s.countMinutes(db, f.Topic, &p)
		})
	}
	if p.overdue, err = s.Clock(db, -lateAfter); err == nil {
		err = s.countPeriod(db, f, &p, deadline)
	}
	p.Causes = p.causes.sorted(!p.Since.IsZero())
	return p.Period, err
}

// bucket returns the bucket of a time in the period.
func (p *periodCount) bucket(at time.Time) *Bucket {
	return &p.Buckets[min(max(0, int(at.Sub(p.from)/p.step)), len(p.Buckets)-1)]
}

func minuteOf(t time.Time) int64 { return t.Unix() / 60 }

func timeOfMinute(minute int64) time.Time { return time.Unix(60*minute, 0).UTC() }

// countMinutes adds the attempts of a topic, or of all topics if it is empty.
func (s *Store) countMinutes(db *gorm.DB, topic string, p *periodCount) error {
	minutes := periodMinutes{minuteOf(p.from), minuteOf(p.to), int64(p.step / time.Minute), topic}
	err := sumMinutes.query(s, db, minutes, func(rows *sql.Rows) error {
		var minute, sent, failed int64
		err := rows.Scan(&minute, &sent, &failed)
		b := p.bucket(timeOfMinute(minute))
		b.Sent, b.Failed = sent, failed
		return err
	})
	var oldest sql.NullInt64
	if err == nil {
		err = selectOldestMinute.row(s, db, none{}, &oldest)
	}
	if oldest.Valid {
		p.CountedSince = timeOfMinute(oldest.Int64)
	}
	return err
}

// countPeriod adds the records of the period, newest first. The table of attempts per minute has no
// tenant, so for a tenant it also reads the attempts from the records, including older ones.
func (s *Store) countPeriod(db *gorm.DB, f Filter, p *periodCount, deadline time.Time) error {
	w, err := s.newestIDs(db, f, 0)
	if err != nil {
		return err
	}
	first := w.low
	if !f.AnyTenant {
		w.low = 0
	}
	terms := slices.Clip(s.conditions(f))
	err = w.each(func(ids condition) (enough bool, err error) {
		if w.high > first {
			err = s.countOutcomes(db, append(terms, ids), p)
		}
		if err == nil && !f.AnyTenant {
			err = s.countHistories(db, f, ids, p)
		}
		return time.Now().After(deadline), err
	})
	if err != nil {
		return err
	}
	found, err := s.reached(db, w)
	p.Since = found.Since
	return err
}

// countOutcomes adds the records that the terms select to the counts in p, by what became of them.
func (s *Store) countOutcomes(db *gorm.DB, terms []condition, p *periodCount) error {
	return groupByOutcome.query(s, db, periodRecords{
		Records: s.where(db, terms).Select(s.tenantText() + " AS tenant, " + outcomeColumns),
		Overdue: s.engine.param(p.overdue),
		From:    minuteOf(p.from), Step: int64(p.step / time.Minute),
	}, p.add)
}

// add scans one row of the statement groupByOutcome, and adds it to the period's counts.
func (p *periodCount) add(rows *sql.Rows) error {
	var g TenantFailures
	var minute int64
	var outcome string
	var tenant, bounce, lastCategory, lastCode, firstCategory, firstCode sql.NullString
	var first, last storedTime
	err := rows.Scan(&minute, &tenant, &g.Topic, &g.Type, &outcome, &bounce, &lastCategory,
		&lastCode, &firstCategory, &firstCode, &g.Count, &first, &last, &g.SampleID)
	p.count(outcome, g.Count)
	if !tenant.Valid {
		return err
	}
	switch {
	case bounce.Valid:
		g.Category, g.Code = "bounced", bounce.String
		p.Bounced += g.Count
	case lastCategory.String != "" && lastCategory.String != string(policy.CategoryDeferred):
		g.Category, g.Code = lastCategory.String, lastCode.String
	case firstCategory.String == "" && outcome == "expired":
		g.Category = outcome
	default:
		g.Category, g.Code = firstCategory.String, firstCode.String
	}
	g.TenantID, g.First, g.Last = tenant.String, first.UTC(), last.UTC()
	p.bucket(timeOfMinute(minute)).Affected += g.Count
	p.causes.add(g)
	return err
}

func (p *Period) count(outcome string, n int64) {
	switch outcome {
	case "sent":
		p.Sent += n
	case "late":
		p.Late += n
	case "waiting", "overdue":
		p.Waiting += n
	case "dead", "expired":
		p.Dead += n
	case "suppressed":
		p.Suppressed += n
	}
}

// countHistories adds the failed attempts that the records in a range of IDs have made during the
// period, whenever they were enqueued.
func (s *Store) countHistories(db *gorm.DB, f Filter, ids condition, p *periodCount) error {
	f.EnqueuedFrom = time.Time{}
	rows, err := s.where(db, append(s.conditions(f), ids, condition{
		"history IS NOT NULL AND updated_at >= ?", []any{s.engine.param(p.from)},
	})).Select("history").Rows()
	return scanAll(rows, err, func(rows *sql.Rows) error {
		var text any
		var history []struct {
			At     time.Time     `json:"at"`
			Status policy.Status `json:"status"`
		}
		err := rows.Scan(&text)
		// Plain SQL may have stored any JSON as the history.
		_ = json.Unmarshal(bytesOf(text), &history)
		for _, a := range history {
			if a.Status != policy.StatusSent && !a.At.Before(p.from) && a.At.Before(p.to) {
				p.bucket(a.At).Failed++
			}
		}
		return err
	})
}
