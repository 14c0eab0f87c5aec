package health

import (
	"strconv"
	"time"
)

// total is the number of messages among which some had trouble.
type total struct {
	count int64 // zero if it is unknown
	whole bool  // the scan was complete, and found sent records
}

// share returns the words for some of the messages, such as "105 of 13,889 messages".
func (t total) share(n int64) string {
	all := counted(t.count, "message", "messages")
	switch {
	case t.count < n:
		return counted(n, "message", "messages")
	case t.whole:
		return number(n) + " of " + all
	}
	return number(n) + " of the " + all + " found"
}

// counted returns a number and the words that follow it.
func counted(n int64, one, many string) string { return number(n) + " " + plural(n, one, many) }

func plural(n int64, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// number returns a number with commas between its thousands.
func number(n int64) string {
	digits := strconv.FormatInt(n, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// rough returns a duration of at least a few minutes in the largest unit that it has twice.
func rough(d time.Duration) string {
	const day = 24 * time.Hour
	unit, name := time.Minute, " minutes"
	if d >= 2*day {
		unit, name = day, " days"
	} else if d >= 2*time.Hour {
		unit, name = time.Hour, " hours"
	}
	return number(int64(d.Round(unit)/unit)) + name
}
