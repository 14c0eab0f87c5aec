package check

import (
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox/internal/jsoncheck"
)

// The range of a per-second rate: from about one message in 17 minutes to one per microsecond,
// the resolution of the database clock.
const (
	MinRate = 0.001
	MaxRate = 1e6
)

// Text rejects a string that a column cannot hold or that has more than limit characters. The error
// never quotes the string.
func Text(name, text string, limit int) error {
	if err := jsoncheck.Text(text); err != nil {
		return Invalid("%s: %w", name, err)
	}
	if n := utf8.RuneCountInString(text); n > limit {
		return Invalid("%s has %d characters, must have at most %d", name, n, limit)
	}
	return nil
}

// Instant rejects a time that a column cannot hold.
func Instant(name string, t time.Time) error {
	if year := t.UTC().Year(); !t.IsZero() && (year < 1970 || year > 9999) {
		return Invalid("%s is in the year %d, must be 1970 to 9999", name, year)
	}
	return nil
}

// Rate rejects a rate per second that is out of its range.
func Rate(name string, rate float64) error {
	if rate == 0 || rate >= MinRate && rate <= MaxRate { // not NaN
		return nil
	}
	return Invalid("%s is %v, must be %v to %v, or 0 for no limit", name, rate, MinRate, MaxRate)
}

// Between adds a problem if a value is out of its range.
func Between[T int | time.Duration](found *Problems, name string, value, low, high T) {
	if value < low || value > high {
		found.Addf("%s is %v, must be %v to %v", name, value, low, high)
	}
}

// IsNil reports whether value is nil or holds a nil function or pointer, whose methods would
// usually panic.
func IsNil(value any) bool {
	v := reflect.ValueOf(value)
	return value == nil || (v.Kind() == reflect.Func || v.Kind() == reflect.Pointer) && v.IsNil()
}
