package worker

import (
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// streak tracks when the provider of a topic last accepted a message, and the rejections since
// then, in order to notice an account that is refused altogether. It sees only this worker's
// attempts.
//
// Each attempt is dated by its start, because a slow success that began before the provider broke
// is no evidence that it still works.
type streak struct {
	logged interval // limits log lines about an account fault, which affects every message

	mu         sync.Mutex
	accepted   time.Time // when the last successful attempt started, or zero
	since      time.Time // when the first rejected attempt since that success started, or zero
	rejections policy.Refusals
	suspect    bool // the rejections suggest that the account is at fault

	recent [convincingSuccesses]time.Time // a ring buffer of when the last successes started
	oldest int                            // the index of the oldest entry in recent
}

// convincingSuccesses is how many messages a provider must accept to show that the account works. A
// restricted account may still accept a few, such as a test message to a verified address.
const convincingSuccesses = 10

// accept adds a successful attempt that started at began.
func (s *streak) accept(began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent[s.oldest] = began
	s.oldest = (s.oldest + 1) % convincingSuccesses
	if began.After(s.accepted) {
		s.accepted = began
	}
	if !began.Before(s.since) {
		s.since = time.Time{}
		s.rejections = policy.Refusals{}
		s.suspect = false
	}
}

// reject adds a rejected attempt that started at began. It reports whether the message should be
// retried, because the provider seems to reject every message. On the last attempt, a rejection is
// always final.
//
// If the provider has worked since it rejected this message in the same way, the message is at
// fault, and adds nothing to the streak. Otherwise a list of bad recipients would look like an
// account fault at each of its retries.
func (s *streak) reject(c *claim, o policy.Outcome, began time.Time) (retry bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := c.LastFailure
	repeated := last != nil && last.Category == o.Category && last.Code == o.Code
	if repeated && !s.suspect && c.failedBefore(s.recent[s.oldest]) {
		return false
	}
	if s.since.IsZero() {
		s.since = began
	}
	if !s.rejections.Add(o, c.Recipient) {
		return false
	}
	s.suspect = true
	return c.Attempt < c.MaxAttempts
}

// acceptedSince reports whether the provider has accepted a message since the previous attempt of
// a claim.
func (s *streak) acceptedSince(c *claim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.failedBefore(s.accepted)
}

// failedBefore reports whether the message has had an earlier attempt, which failed before t.
func (c *claim) failedBefore(t time.Time) bool {
	return c.Attempt > 1 && c.LastFailure != nil && t.After(c.failed)
}
