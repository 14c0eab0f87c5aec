package smtp

import (
	"sync"
	"time"
)

// pace remembers how long the server takes for an email.
type pace struct {
	mu      sync.Mutex
	latest  time.Duration // the last conversation that was not cut off
	slowest time.Duration // the longest one within about maxAge
	slowAt  time.Time     // when that ended
}

// note records a conversation that has just ended.
func (p *pace) note(began time.Time, cutOff bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	took := time.Since(began)
	if !cutOff {
		p.latest = took
	}
	if took >= p.slowest || time.Since(p.slowAt) >= maxAge {
		p.slowest, p.slowAt = took, time.Now()
	}
}

// needed returns how much of an attempt's total time must be left for its email to start: half, or
// more if the server has been slow.
func (p *pace) needed(total time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	// One email that hangs must not slow down a healthy server, so the slowest leaves a tenth for
	// waiting. An email that has not waited always starts, or nothing would show a recovery.
	return max(total/2, min(p.slowest*5/4, total*9/10), min(p.latest*5/4, total*99/100))
}
