package retryafter

import (
	"math"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var clock = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func date(after time.Duration) string { return clock.Add(after).Format(http.TimeFormat) }

func unix(after time.Duration) string { return strconv.FormatInt(clock.Add(after).Unix(), 10) }

func TestRetryAfter(t *testing.T) {
	for _, c := range []struct {
		name, value, date string
		want              time.Duration
	}{
		{"absent", "", "", 0},
		{"seconds", "120", "", 2 * time.Minute},
		{"spaces", " 120 ", "", 2 * time.Minute},
		{"none", "0", "", 0},
		{"at the limit", "3600", "", time.Hour},
		{"beyond", "3601", "", time.Hour},
		{"overflowing", "9223372036854775807", "", time.Hour},
		{"too long for an integer", "99999999999999999999999", "", time.Hour},
		{"negative", "-5", "", 0},
		{"fraction", "1.5", "", 0},
		{"words", "in a minute", "", 0},
		{"date", date(time.Minute), "", time.Minute},
		{"past", date(-time.Minute), "", 0},
		{"far", date(1000 * time.Hour), "", time.Hour},
		{"RFC 850", clock.Add(time.Minute).Format("Monday, 02-Jan-06 15:04:05 GMT"), "", time.Minute},
		{"asctime", clock.Add(time.Minute).Format(time.ANSIC), "", time.Minute},
		{"year 9999", "Fri, 31 Dec 9999 23:59:59 GMT", "", time.Hour},
		{"year 1", "Mon, 01 Jan 0001 00:00:00 GMT", "", 0},
		{"Unix time", unix(time.Minute), "", time.Minute},
		{"past Unix time", unix(-time.Minute), "", 0},
		{"the last number of seconds", "999999999", "", time.Hour},
		{"the first Unix time", "1000000000", "", 0},
		{"their clock is late", date(time.Minute - 5*time.Hour), date(-5 * time.Hour), time.Minute},
		{"their clock is early", date(time.Minute + 5*time.Hour), date(5 * time.Hour), time.Minute},
		{"their clock makes no sense", date(time.Minute), "today", time.Minute},
		{"seconds need no clock", "120", date(5 * time.Hour), 2 * time.Minute},
	} {
		for _, status := range []int{301, 429, 500, 503} {
			h := http.Header{"Retry-After": {c.value}, "Date": {c.date}}
			require.Equal(t, c.want, Wait(status, h, clock, time.Hour), c.name)
		}
	}
}

func TestRateLimit(t *testing.T) {
	for name, c := range map[string]struct {
		fields map[string]string
		want   time.Duration
	}{
		"seconds": {map[string]string{"RateLimit-Reset": "30"}, 30 * time.Second},
		"used up": {
			map[string]string{"RateLimit-Reset": "30", "RateLimit-Remaining": "0"}, 30 * time.Second,
		},
		"something remains": {map[string]string{"RateLimit-Reset": "30", "RateLimit-Remaining": "10"}, 0},
		"X, seconds":        {map[string]string{"X-RateLimit-Reset": "30"}, 30 * time.Second},
		"X, Unix time":      {map[string]string{"X-RateLimit-Reset": unix(time.Minute)}, time.Minute},
		"X, their clock": {
			map[string]string{"X-RateLimit-Reset": unix(time.Hour), "Date": date(59 * time.Minute)}, time.Minute,
		},
		"X, past":              {map[string]string{"X-RateLimit-Reset": unix(-time.Minute)}, 0},
		"X, far":               {map[string]string{"X-RateLimit-Reset": unix(1000 * time.Hour)}, time.Hour},
		"X, milliseconds":      {map[string]string{"X-RateLimit-Reset": unix(time.Minute) + "000"}, time.Minute},
		"X, part of a second":  {map[string]string{"X-RateLimit-Reset": unix(4*time.Second) + "001"}, 5 * time.Second},
		"X, past milliseconds": {map[string]string{"X-RateLimit-Reset": unix(-time.Minute) + "000"}, 0},
		"X, nanoseconds":       {map[string]string{"X-RateLimit-Reset": unix(time.Minute) + "000000000"}, time.Minute},
		"X, remains": {
			map[string]string{"X-RateLimit-Reset": unix(time.Minute), "X-RateLimit-Remaining": "4999"}, 0,
		},
		"X, with a hyphen": {map[string]string{"X-Rate-Limit-Reset": unix(time.Minute)}, time.Minute},
		"both":             {map[string]string{"RateLimit-Reset": "30", "X-RateLimit-Reset": "60"}, 30 * time.Second},
		"only one used up": {
			map[string]string{"RateLimit-Reset": "30", "RateLimit-Remaining": "9", "X-RateLimit-Reset": "60"},
			time.Minute,
		},
		"Retry-After":      {map[string]string{"RateLimit-Reset": "30", "Retry-After": "5"}, 5 * time.Second},
		"Retry-After of 0": {map[string]string{"RateLimit-Reset": "30", "Retry-After": "0"}, 0},
		"bad Retry-After":  {map[string]string{"RateLimit-Reset": "30", "Retry-After": "soon"}, 30 * time.Second},
		"field":            {map[string]string{"RateLimit": `"default";r=0;t=30`}, 30 * time.Second},
		"field, spaces":    {map[string]string{"RateLimit": ` "default" ; r=0 ; t=30 `}, 30 * time.Second},
		"field, remains":   {map[string]string{"RateLimit": `"default";r=50;t=30`}, 0},
		"field, no r":      {map[string]string{"RateLimit": `"default";t=30`}, 30 * time.Second},
		"field, no t": {
			map[string]string{"RateLimit": `"default";r=0`, "RateLimit-Reset": "9"}, 9 * time.Second,
		},
		"field, many": {
			map[string]string{"RateLimit": `"day";r=0;t=60, "hour";r=1;t=90, "s";r=0;t=1`}, time.Minute,
		},
		"field before reset": {
			map[string]string{"RateLimit": `"a";r=0;t=30`, "RateLimit-Reset": "9"}, 30 * time.Second,
		},
		"field of words": {map[string]string{"RateLimit": `;;=,"`, "RateLimit-Reset": "9"}, 9 * time.Second},
		"words": {
			map[string]string{"RateLimit-Reset": "soon", "X-RateLimit-Reset": "-1", "X-Rate-Limit-Reset": "1.5"}, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := http.Header{}
			for field, value := range c.fields {
				h.Set(field, value)
			}
			require.Equal(t, c.want, Wait(429, h, clock, time.Hour))
			require.Equal(t, c.want, Wait(503, h, clock, time.Hour))
			if h.Get("Retry-After") == "" {
				require.Zero(t, Wait(500, h, clock, time.Hour), "no answer about a quota")
			}
		})
	}
}

func FuzzWait(f *testing.F) {
	for _, value := range []string{
		"120", "", "-1", "99999999999999999999", "1772366400", "1772366400000", date(0), clock.Format(time.ANSIC),
		"\x00",
		`"default";r=0;t=30`, `"a";r=1;t=2,"b";r=0;t=9223372036854775807`,
	} {
		f.Add(value, value, value)
	}
	f.Fuzz(func(t *testing.T, value, remaining, date string) {
		for _, field := range []string{
			"Retry-After", "RateLimit", "Ratelimit-Reset", "X-Ratelimit-Reset", "X-Rate-Limit-Reset",
		} {
			h := http.Header{
				"Date": {date}, "Ratelimit-Remaining": {remaining}, http.CanonicalHeaderKey(field): {value},
			}
			for _, limit := range []time.Duration{1, time.Second, time.Hour, math.MaxInt64} {
				got := Wait(429, h, clock, limit)
				require.GreaterOrEqual(t, got, time.Duration(0))
				require.LessOrEqual(t, got, limit)
			}
		}
	})
}
