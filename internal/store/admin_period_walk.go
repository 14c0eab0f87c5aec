package store

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// periodFirst is the number of IDs in the first and in the smallest step of a summary. A busy
// server can take seconds for the larger first step of a search.
const periodFirst = searchFirst / 10

// shareOfContext returns the time at which a share of the time that the handle's context has left
// will have passed. It is zero if the context has no deadline.
func shareOfContext(db *gorm.DB, share float64) time.Time {
	deadline, ok := db.Statement.Context.Deadline()
	if !ok {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(share * float64(time.Until(deadline))))
}

// within calls read, and interrupts it at limit. That is no error, but inTime is then false. It
// does not interrupt if limit is zero, or in the caller's transaction, which that would end.
func within(db *gorm.DB, limit time.Time, read func(db *gorm.DB) error) (inTime bool, err error) {
	if limit.IsZero() || dbconn.InTransaction(db.Statement.ConnPool) {
		return true, read(db)
	}
	ctx, cancel := context.WithDeadline(db.Statement.Context, limit)
	defer cancel()
	err = read(db.WithContext(ctx))
	// A driver may notice the deadline before the context does, so the clock decides.
	if err != nil && !time.Now().Before(limit) && db.Statement.Context.Err() == nil {
		return false, nil
	}
	return true, err
}

// walk calls read for the ranges of w until the time is up, and leaves the unread IDs in w. read
// can be interrupted, so it must count nothing unless it succeeds.
func (p *periodCount) walk(
	db *gorm.DB, w *idWalk, read func(db *gorm.DB, ids condition) error,
) error {
	w.span, w.least = periodFirst, periodFirst
	var unread int64
	inTime, err := within(db, p.limit, func(db *gorm.DB) error {
		return w.each(func(ids condition) (enough bool, err error) {
			unread = w.high
			err = read(db, ids)
			return time.Now().After(p.Deadline), err
		})
	})
	if !inTime {
		w.high = unread
	}
	return err
}

// inRange returns a query for the selected records in a range of IDs. Without the hint, MySQL may
// read all records of the topic for each range. For a tenant it may choose, because it knows that a
// small one is found much faster in the index of idempotency keys.
func (s *Store) inRange(db *gorm.DB, p *periodCount, terms []condition, ids ...condition) *gorm.DB {
	records := s.where(db, append(ids, terms...))
	if !p.filter.AnyTenant {
		return records
	}
	return s.fromTable(records, tableByID)
}

// stoppedAt returns when the oldest record that an unfinished walk has read was enqueued, or start
// if it has read none.
func (s *Store) stoppedAt(db *gorm.DB, w idWalk, start time.Time) (time.Time, error) {
	found, err := s.reached(db, w)
	if errors.Is(err, sql.ErrNoRows) {
		return start, nil
	}
	return found.Since, err
}

// countHistories adds the failed attempts that the records in a range of IDs have made during the
// period to its buckets, whenever the records were enqueued.
func (s *Store) countHistories(db *gorm.DB, p *periodCount, ids ...condition) error {
	f := p.filter
	f.EnqueuedFrom = time.Time{}
	attempts, err := s.failedAttempts(s.inRange(db, p, s.conditions(f), ids...), p)
	if err != nil {
		return err
	}
	for _, at := range attempts {
		p.bucket(at).Failed++
	}
	return nil
}

// failedAttempts returns the times of the failed attempts in the period that the records of a query
// have in their histories.
func (s *Store) failedAttempts(records *gorm.DB, p *periodCount) (times []time.Time, err error) {
	rows, err := records.Where("history IS NOT NULL AND updated_at >= ?", s.engine.param(p.from)).
		Select("history").Rows()
	err = scanAll(rows, err, func(rows *sql.Rows) error {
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
				times = append(times, a.At)
			}
		}
		return err
	})
	return times, err
}
