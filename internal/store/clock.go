package store

import (
	"context"
	"time"

	"gorm.io/gorm"
)

// Clock returns the database's time plus d.
func (s *Store) Clock(db *gorm.DB, d time.Duration) (time.Time, error) {
	var at instant
	err := selectClock.row(s, session(db), clockParams{d.Microseconds()}, &at)
	return at.UTC(), err
}

type clockParams struct {
	Offset int64 // microseconds to add to the database's time
}

// selectClock returns the database's time plus an offset.
var selectClock = define[clockParams]("selectClock", texts{
	postgres: `
WITH c AS (SELECT {now} + (@offset) * interval '1 microsecond' AS at) SELECT at FROM c`,

	sqlite: `WITH c AS (SELECT {now + @offset} AS at) SELECT at FROM c`,

	mysql: `
WITH c AS (SELECT CAST({now} + INTERVAL @offset MICROSECOND AS CHAR) AS at) SELECT at FROM c`,
})

// Time converts a time into a parameter that can be compared with stored times.
func (s *Store) Time(t time.Time) any { return s.engine.param(t.UTC()) }

// after returns the expression for the database's time plus d.
func (s *Store) after(d time.Duration) any {
	return gorm.Expr(s.engine.after("?"), d.Microseconds())
}

// Forever is the end of a pause that lasts until the lane is resumed. Every engine can store it.
var Forever = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)

// Now returns the database's time.
func (q *Queue) Now(ctx context.Context) (time.Time, error) {
	return q.Clock(q.session(ctx), 0)
}
