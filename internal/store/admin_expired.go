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
	terms := s.conditions(f)
	err = s.eachFailed(db, f, func(part []condition) (enough bool, err error) {
		if capped = time.Since(began) > patience; capped {
			return true, nil
		}
		n, err := s.countAtMost(db, append(part, terms...), limit-int(total))
		total += n
		capped = total >= int64(limit)
		return capped, err
	})
	return total, capped, err
}
