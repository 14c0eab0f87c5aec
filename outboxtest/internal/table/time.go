package table

import (
	"time"

	"gorm.io/gorm"
)

// On MySQL the outbox stores times in UTC, but the driver reads and writes them in the time zone of
// the DSN's loc.

// Param returns a value for a column of the outbox. It changes only times, and only on MySQL.
func Param(db *gorm.DB, value any) any {
	if t, ok := value.(time.Time); ok && db.Name() == "mysql" {
		return t.UTC().Format("2006-01-02 15:04:05.000000")
	}
	return value
}

// Scanned corrects a time that was read from a table of the outbox into something other than an
// outbox.Record.
func Scanned(db *gorm.DB, t time.Time) time.Time {
	if db.Name() != "mysql" {
		return t
	}
	_, offset := t.Zone()
	return t.Add(time.Duration(offset) * time.Second).UTC()
}
