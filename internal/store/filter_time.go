package store

import (
	"time"

	"gorm.io/gorm"
)

// idSlack is a margin for converting times into IDs. A record has the time at which its Enqueue
// call began, but gets its ID later in that call, so the two orders differ slightly.
const idSlack = time.Hour

// firstSince returns the ID of the first record that was enqueued at t or later. It does a binary
// search over the IDs, because the time is not indexed and IDs are assigned in the order of
// enqueue. Transactions overlap, so the result is not exact.
func (s *Store) firstSince(db *gorm.DB, t time.Time) (int64, error) {
	db = session(db)
	var low, high int64
	err := selectIDRange.row(s, db, none{}, &low, &high)
	for err == nil && low < high {
		middle := low + (high-low)/2
		found := high // if there is no record after the middle
		recent := true
		err = selectAge.row(s, db, ageParams{ID: middle, Since: s.engine.param(t)}, &found, &recent)
		if recent {
			high = middle
		} else {
			low = found + 1
		}
	}
	return low, err
}

// selectIDRange returns the lowest ID, and the highest plus one. It has two subqueries, because
// SQLite reads the whole table if one query asks for both ends.
var selectIDRange = define[none]("selectIDRange", texts{
	standard: `
WITH ends AS (SELECT (SELECT min(id) FROM {table}) AS low, (SELECT max(id) FROM {table}) AS high)
SELECT coalesce(low, 0), coalesce(high, 0) + 1 FROM ends`,
})

type ageParams struct {
	ID    int64
	Since any // the time with which the record's time of enqueue is compared
}

// selectAge returns the first ID from @id on, and whether its record was enqueued since a time.
var selectAge = define[ageParams]("selectAge", texts{
	standard: `
WITH r AS (SELECT id, created_at FROM {table} WHERE id >= @id ORDER BY id LIMIT 1)
SELECT id, CASE WHEN created_at >= @since THEN 1 ELSE 0 END FROM r`,
})
