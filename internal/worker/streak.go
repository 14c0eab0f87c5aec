package worker

import (
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// streak tracks when the provider of a topic last accepted a message, and its rejections since
// then. It sees only the attempts of this worker.
//
// An attempt counts from its start. A slow success that began before the provider broke is no
// evidence that it works.
type streak struct {
	logged interval // limits the log lines about an account fault, which every message meets

	mu         sync.Mutex
	accepted   time.Time // start of the last successful attempt; zero: there was none
	since      time.Time // start of the first rejected attempt after it; zero: there was none
	rejections policy.Refusals
	suspect    bool // the rejections suggest an account fault

	recent [convincing]time.Time // starts of the last successful attempts, as a ring
	oldest int                   // index in recent
}

// convincing is how many messages a provider must accept to show that the account works. A
// restricted account may still accept a few, such as a test message to a verified address.
const convincing = 10

// accept adds a successful attempt that started at began.
func (s *streak) accept(began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent[s.oldest] = began
	s.oldest = (s.oldest + 1) % convincing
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
// retried, because the provider seems to reject every message.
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

// failedBefore reports whether the claim is a retry of an attempt that failed before t.
func (c *claim) failedBefore(t time.Time) bool {
	return c.Attempt > 1 && c.LastFailure != nil && t.After(c.failed)
}
