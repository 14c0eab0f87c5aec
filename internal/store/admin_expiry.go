package store

import (
	"database/sql"
	"slices"
	"time"

	"gorm.io/gorm"
)

// EarliestExpiry returns the earliest expiry among the selected records that Redrive or SendAgain
// could send, or zero if none of them expires.
func (s *Store) EarliestExpiry(db *gorm.DB, f Filter) (earliest time.Time, err error) {
	f.Unredacted = true
	sendable := []condition{
		{"expires_at > " + s.engine.now() + " AND copy_id IS NULL", nil},
		{"(status = 'pending' AND " + unmarked.sql + " AND " + s.awaitsRetry() +
			" OR status <> 'pending' AND " + mayRevive + ")", nil},
	}
	read := func(records *gorm.DB) (enough bool, err error) {
		rows, err := records.Select("min(" + s.engine.exact("expires_at") + ")").Rows()
		return false, scanAll(rows, err, func(rows *sql.Rows) error {
			var at storedTime
			err := rows.Scan(&at)
			if !at.IsZero() && (earliest.IsZero() || at.Before(earliest)) {
				earliest = at.UTC()
			}
			return err
		})
	}
	if f.Unsent() { // fewer to read
		err = s.eachFailed(session(db), f, slices.Concat(s.conditions(f), sendable), read)
		return earliest, err
	}
	err = s.eachSelected(db, f, func(terms []condition) (enough bool, err error) {
		return read(s.where(session(db), slices.Concat(terms, sendable)))
	})
	return earliest, err
}
