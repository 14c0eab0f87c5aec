package store

import (
	"context"
	"database/sql"
	"time"

	"gorm.io/gorm"
)

// MinuteStats counts the attempts of a topic in one minute.
type MinuteStats struct {
	Topic  string    // its name
	Minute time.Time // beginning of the minute, by the database clock
	Sent   int64     // attempts that succeeded
	Failed int64     // attempts that failed
}

// KeepMinutes is how long the counts of a minute are kept.
const KeepMinutes = 24 * time.Hour

// minutesColumns are the columns of the table of attempts by minute. Processors add their counts to
// it every few seconds, so that it costs no message anything.
var minutesColumns = []column{
	{name: "minute", typ: "bigint", notNull: true, key: true}, // since 1970
	{name: "topic", typ: "text", notNull: true, key: true},
	{name: "sent", typ: "bigint", notNull: true},
	{name: "failed", typ: "bigint", notNull: true},
}

// minute returns the current minute of the database plus d.
func (s *Store) minute(db *gorm.DB, d time.Duration) (int64, error) {
	at, err := s.Clock(db, d)
	return at.Unix() / 60, err
}

// AddMinutes adds attempts to the counts of the current minute, and deletes old counts.
func (q *Queue) AddMinutes(ctx context.Context, counts []MinuteStats) error {
	db := q.session(ctx)
	now, err := q.minute(db, 0)
	for _, c := range counts {
		if err == nil {
			err = q.addMinute(db, c.Sent, c.Failed, now, c.Topic)
		}
	}
	if err == nil {
		err = db.Exec(q.sql[tidyMinutesSQL], now-int64(KeepMinutes.Minutes())).Error
	}
	return err
}

// addMinute adds to a row, or inserts it. If another process has just inserted it, the second
// attempt to add succeeds.
func (q *Queue) addMinute(db *gorm.DB, args ...any) error {
	added := db.Exec(q.sql[addMinuteSQL], args...)
	if added.Error != nil || added.RowsAffected > 0 {
		return added.Error
	}
	if db.Exec(q.sql[insertMinuteSQL], args...).Error == nil {
		return nil
	}
	return db.Exec(q.sql[addMinuteSQL], args...).Error
}

// Minutes returns the counts of the last minutes, oldest first.
func (s *Store) Minutes(db *gorm.DB, last time.Duration) (counts []MinuteStats, err error) {
	db = Session(db.Statement.Context, db)
	since, err := s.minute(db, -last)
	if err != nil {
		return nil, err
	}
	err = collect(db, func(rows *sql.Rows) error {
		var c MinuteStats
		var minute int64
		err := rows.Scan(&minute, &c.Topic, &c.Sent, &c.Failed)
		c.Minute = time.Unix(60*minute, 0).UTC()
		counts = append(counts, c)
		return err
	}, s.sql[minutesSQL], since)
	return counts, err
}
