package store

import (
	"time"

	"gorm.io/gorm"
)

// CountExpired counts the selected records, which must all be expired, newest first. It stops at
// limit or after patience, and then sets capped. Like Failures, it reads the index without
// withdrawn records, so it leaves out redacted ones, and cancelled and replaced ones cost nothing.
func (s *Store) CountExpired(
	db *gorm.DB, f Filter, limit int, patience time.Duration,
) (total int64, capped bool, err error) {
	db, began := session(db), time.Now()
	f.Unsuppressed = true
	err = s.eachFailed(db, f, s.conditions(f), func(part *gorm.DB) (enough bool, err error) {
		if capped = time.Since(began) > patience; capped {
			return true, nil
		}
		n, err := s.countQuery(db, part, limit-int(total))
		total += n
		capped = total >= int64(limit)
		return capped, err
	})
	return total, capped, err
}
