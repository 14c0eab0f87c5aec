package smtp

import (
	"regexp"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// Mailu allows an account a number of recipients in a moving window, by default 200 a day. It
// counts each one at RCPT TO, so an email that it stops at a copy has used up all that were free.
// If that email is retried before enough have become free again, it is never sent, and it delays
// the others. The reply does not name the window, which can also be a minute or an hour, so the
// wait starts short and grows.

// mailuText requires Mailu's own code before its words, because Postfix quotes other servers.
var mailuText = regexp.MustCompile(`(?i)^4\.2\.1 .*\bsending too many emails too fast\b`)

// mailuLimit reports whether the reply is Mailu's limit for an account.
func (r reply) mailuLimit() bool { return r.code/100 == 4 && mailuText.MatchString(r.text) }

// mailuAtCopy is Mailu's limit in reply to a Cc or Bcc.
type mailuAtCopy struct{ error }

func (e mailuAtCopy) Unwrap() error { return e.error }

const (
	// recipientWait is enough for Mailu's default limit to free one recipient.
	recipientWait = 10 * time.Minute
	// mailuWindow is the default window, after which every wasted recipient is free again.
	mailuWindow = 24 * time.Hour
)

// stop is an occasion on which Mailu has stopped an email at a copy.
type stop struct {
	at   time.Time
	wait time.Duration
}

// next returns the stop that follows s, which is zero if there was none. A sender that has sent
// nothing may be gone before the retry, so it cannot rely on doubling the wait.
func (s stop) next(now time.Time, copies int, hasSent bool) stop {
	wait := max(2*s.wait, fullWait)
	switch {
	case now.Sub(s.at) < fullWait: // the two emails were in flight together
		return s
	case s.wait == 0 && !hasSent:
		wait = time.Duration(1+copies) * recipientWait
	}
	return stop{now, min(wait, mailuWindow)}
}

// stops remembers the last stop for each number of copies. Emails with the same number share their
// wait, so that a backlog of them does not waste recipients once for each.
type stops struct {
	mu      sync.Mutex
	last    map[int]stop
	hasSent bool
}

// sent records that the server has accepted an email.
func (s *stops) sent(copies int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasSent = true
	delete(s.last, copies)
}

// delay records a stop, and sets the wait in its failure.
func (s *stops) delay(f *policy.Failure, copies int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[int]stop{}
	}
	s.last[copies] = s.last[copies].next(time.Now(), copies, s.hasSent)
	f.RetryAfter = s.last[copies].wait
	if f.RetryAfter > policy.MaxHold { // the processor would shorten it for the whole topic
		f.RetryAlone, f.Unattempted = true, true
	}
}
