package policy

import "time"

const day = 24 * time.Hour

// QuietUntil returns the end of the quiet hours that contain now, or the zero time if now is
// outside them. from and to are times of day, given as durations since midnight; 24 hours also
// means midnight. If from is after to, the period spans midnight. If they are equal, it is empty.
//
// Times are wall-clock times in now's location, including across daylight saving changes. If the
// clocks skip to, the quiet hours end when they jump forward. A time of day that occurs twice is
// quiet both times.
func QuietUntil(now time.Time, from, to time.Duration) time.Time {
	from = (from%day + day) % day
	to = (to%day + day) % day
	end := now
	for quiet(timeOfDay(end), from, to) {
		_, change := end.ZoneBounds()
		// On the last day of a leap year, ZoneBounds can return a time that has already passed.
		upcoming := change.After(end)
		end = end.Add((to - timeOfDay(end) + day) % day)
		if upcoming && change.Before(end) {
			end = change // the clocks change first, so look at them again
		}
	}
	if end.Equal(now) {
		return time.Time{}
	}
	return end
}

// quiet reports whether a time of day is in the quiet hours.
func quiet(clock, from, to time.Duration) bool {
	if from <= to {
		return from <= clock && clock < to
	}
	return from <= clock || clock < to
}

// timeOfDay returns the time that clocks show, since midnight.
func timeOfDay(t time.Time) time.Duration {
	hour, minute, second := t.Clock()
	return time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute +
		time.Duration(second)*time.Second + time.Duration(t.Nanosecond())
}
