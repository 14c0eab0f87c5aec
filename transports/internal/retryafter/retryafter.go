// Package retryafter determines how long an HTTP response asks the client to wait.
package retryafter

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Wait returns the time that a response asks the client to wait. It uses Retry-After. For a 429 or
// 503 without Retry-After, it returns the time until an exhausted quota is available again. The
// result is never negative and never above limit. It is zero if the response has no valid wait.
//
// Times are relative to the Date header of the response, because the clock of the server may differ
// from ours. Without that header they are relative to now.
func Wait(status int, h http.Header, now time.Time, limit time.Duration) time.Duration {
	if theirs, err := http.ParseTime(h.Get("Date")); err == nil {
		now = theirs
	}
	wait, ok := parse(h.Get("Retry-After"), now, limit)
	if !ok && (status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable) {
		wait, ok = quotas(h.Values("RateLimit"), now, limit)
		if !ok {
			wait = reset(h, now, limit)
		}
	}
	return wait
}

// epoch is the smallest number that is interpreted as a Unix time. As a number of seconds it would
// be 31 years.
const epoch = 1_000_000_000

// parse parses a number of seconds, an HTTP date, or a Unix time in seconds or a smaller unit.
func parse(text string, now time.Time, limit time.Duration) (wait time.Duration, ok bool) {
	text = strings.TrimSpace(text)
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), limit), true
	}
	if text == "" || strings.Trim(text, "0123456789") != "" {
		return 0, false
	}
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return limit, true // too many digits for an integer
	}
	for seconds >= 1000*epoch { // milliseconds, microseconds or nanoseconds; round up
		seconds = (seconds-1)/1000 + 1
	}
	if seconds >= epoch {
		seconds = max(seconds-now.Unix(), 0)
	}
	if seconds > int64(limit/time.Second) {
		return limit, true
	}
	return time.Duration(seconds) * time.Second, true
}

// quotas parses the RateLimit field of draft-ietf-httpapi-ratelimit-headers, such as
// "minute";r=0;t=30. It returns the longest wait of the exhausted quotas.
func quotas(values []string, now time.Time, limit time.Duration) (wait time.Duration, ok bool) {
	for _, quota := range strings.Split(strings.Join(values, ","), ",") {
		parameters := map[string]string{}
		for _, parameter := range strings.Split(quota, ";") {
			name, value, _ := strings.Cut(strings.TrimSpace(parameter), "=")
			parameters[name] = value
		}
		until, found := parse(parameters["t"], now, limit)
		if found && usedUp(parameters["r"]) {
			wait, ok = max(wait, until), true
		}
	}
	return wait, ok
}

// reset parses the fields of earlier drafts and their common variants. Many servers send them with
// every response, so a reset counts only if the quota is exhausted.
func reset(h http.Header, now time.Time, limit time.Duration) time.Duration {
	for _, prefix := range []string{"RateLimit-", "X-RateLimit-", "X-Rate-Limit-"} {
		wait, ok := parse(h.Get(prefix+"Reset"), now, limit)
		if ok && usedUp(h.Get(prefix+"Remaining")) {
			return wait
		}
	}
	return 0
}

// usedUp reports whether the remaining quota is zero or missing.
func usedUp(remaining string) bool { return strings.Trim(strings.TrimSpace(remaining), "0") == "" }
