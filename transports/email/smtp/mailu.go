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
type mailuAtCopy struct {
	error
	accepted int // recipients before that one; at least 1
}

func (e mailuAtCopy) Unwrap() error { return e.error }

// mailuWindow is the default window, after which every wasted recipient is free again.
const mailuWindow = 24 * time.Hour

// stop is an occasion on which Mailu has stopped an email at a copy.
type stop struct {
	at   time.Time
	wait time.Duration
}

// next returns the stop that follows s, which is zero if there was none.
func (s stop) next(now time.Time, firstWait time.Duration) stop {
	switch {
	case s.wait == 0:
		return stop{now, firstWait}
	case now.Sub(s.at) < s.wait: // another email, which does not show that the wait is too short
		return s
	}
	return stop{now, min(2*s.wait, mailuWindow)}
}

// estimateWait returns how long all recipients take to become free, if those that were accepted
// have taken the usual wait. The email may have found them free for another reason, so the result
// is at most one hold.
func estimateWait(recipients, accepted int) time.Duration {
	return min(fullWait*time.Duration(recipients)/time.Duration(accepted), policy.MaxHold)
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
func (s *stops) delay(f *policy.Failure, copies, accepted int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[int]stop{}
	}
	firstWait := fullWait
	if !s.hasSent { // it may belong to a short job, and be gone before it can double the wait
		firstWait = estimateWait(1+copies, accepted)
	}
	s.last[copies] = s.last[copies].next(time.Now(), firstWait)
	f.RetryAfter = s.last[copies].wait
	if f.RetryAfter > policy.MaxHold { // the processor would shorten it for the whole topic
		f.RetryAlone, f.Unattempted = true, true
	}
}
