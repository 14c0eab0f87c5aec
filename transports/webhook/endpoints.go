package webhook

import (
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

const (
	maxTimeouts  = 3               // in a row, after which an endpoint is down
	maxEndpoints = 10_000          // that are remembered
	grace        = 5 * time.Minute // age up to which a message waits without using attempts
)

// endpoints remembers the URLs whose latest request timed out, so that they do not occupy the
// senders that other endpoints need.
type endpoints struct {
	cooldown time.Duration // negative: no endpoint is ever down
	timeout  time.Duration // of a request
	seed     maphash.Seed

	mu     sync.Mutex
	silent map[uint64]silence // by the hash of the URL, which can be long
}

// silence is the state of an endpoint that has not answered.
type silence struct {
	timeouts int       // in a row, up to maxTimeouts
	until    time.Time // when the next probe may start
}

func newEndpoints(cfg Config) *endpoints {
	return &endpoints{
		cooldown: cfg.Cooldown, timeout: cfg.Timeout,
		seed: maphash.MakeSeed(), silent: map[uint64]silence{},
	}
}

// admit reports whether a request to the URL may start, and whether it is a probe.
func (e *endpoints) admit(url string) (admitted, probe bool) {
	key := maphash.String(e.seed, url)
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.silent[key]
	if s.timeouts < maxTimeouts {
		return true, false
	}
	now := time.Now()
	if now.Before(s.until) {
		return false, false
	}
	// A time instead of a flag, so that a probe that panics cannot block the endpoint forever.
	e.silent[key] = silence{s.timeouts, now.Add(e.timeout + e.cooldown)}
	return true, true
}

// timedOut counts a request that got no response in time.
func (e *endpoints) timedOut(url string) {
	if e.cooldown < 0 {
		return
	}
	key := maphash.String(e.seed, url)
	e.mu.Lock()
	defer e.mu.Unlock()
	s, known := e.silent[key]
	if !known && len(e.silent) == maxEndpoints {
		for other := range e.silent { // a random one, which costs its endpoint a few more timeouts
			delete(e.silent, other)
			break
		}
	}
	e.silent[key] = silence{min(s.timeouts+1, maxTimeouts), time.Now().Add(e.cooldown)}
}

// finished forgets an endpoint whose request ended in time, even with an error.
func (e *endpoints) finished(url string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.silent, maphash.String(e.seed, url))
}

// abandon lets the next message be the probe, after one that revealed nothing about the endpoint.
func (e *endpoints) abandon(url string) {
	key := maphash.String(e.seed, url)
	e.mu.Lock()
	defer e.mu.Unlock()
	if s, known := e.silent[key]; known {
		e.silent[key] = silence{timeouts: s.timeouts}
	}
}

// down returns the failure of a message that was not admitted. The delay is random, so that a
// backlog does not return all at once.
//
// If only probes used attempts, a backlog would take years to fail. The age of the message decides
// instead of that of the outage, because it survives a restart. Both times are the database's.
func (e *endpoints) down(d outbox.Delivery) error {
	f := &policy.Failure{
		Category: policy.CategoryTimeout, Code: "endpoint_down",
		RetryAfter: e.cooldown - rand.N(e.cooldown/2), RetryAlone: true,
	}
	if d.DueAt.Sub(d.EnqueuedAt) < grace {
		// Unlike other unattempted messages, deferred ones do not make ProcessAll give up.
		f.Category, f.Unattempted = policy.CategoryDeferred, true
	}
	return f
}
