package worker

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// streak describes the failures of a topic since the provider last accepted a message, and so
// whether it seems to refuse every message. It sees only the attempts of this worker.
type streak struct {
	accepting atomic.Bool // the last attempt succeeded, so the next success needs no lock
	logged    interval    // a fault of the account, which every message of the topic meets

	mu       sync.Mutex
	refusals policy.Refusals
	began    time.Time // first failure after a success; zero: nothing has succeeded yet
}

// accepted ends the streak.
func (s *streak) accepted() {
	if !s.accepting.Load() {
		s.accepting.Store(true)
	}
}

// failed adds a failed attempt, and reports whether it is a refusal that should be retried.
func (s *streak) failed(c *claim, o policy.Outcome) (retry bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.accepting.Swap(false) {
		s.refusals, s.began = policy.Refusals{}, time.Now()
	}
	if o.Status != policy.StatusRejected || !s.refusals.Add(o, c.Recipient) {
		return false
	}
	// If the streak is younger than the message's shortest possible backoff, the provider has
	// accepted another message since the previous attempt, so this message is at fault.
	repeated := c.Attempt > 1 && time.Since(s.began) < c.settings.Backoff.Delay(c.Attempt-2, 0)
	return !repeated && c.Attempt < c.MaxAttempts
}
