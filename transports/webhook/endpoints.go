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
	maxProbes    = 4               // at the same time, so that most senders stay free
	maxEndpoints = 10_000          // that are remembered
	grace        = 5 * time.Minute // age up to which a message waits without using attempts
)

// endpoints remembers the URLs whose latest request timed out, so that they do not occupy the
// senders that other endpoints need.
type endpoints struct {
	cooldown time.Duration // negative: no endpoint is ever down
	seed     maphash.Seed

	mu      sync.Mutex
	silent  map[uint64]silence // by the hash of the URL, which can be long
	probing map[uint64]bool    // by the same hash
	next    candidate          // for the last free probe
}

// candidate is the endpoint that has waited longest for a probe. Without a probe reserved for it,
// dead endpoints with many messages would take every probe as soon as it is free.
type candidate struct {
	key   uint64
	since time.Time // when its cooldown ended
	asked time.Time // when its last message came; zero: there is no candidate
}

// silence is the state of an endpoint that has not answered.
type silence struct {
	timeouts int       // in a row, up to maxTimeouts
	until    time.Time // when the next probe may start
}

func newEndpoints(cfg Config) *endpoints {
	return &endpoints{
		cooldown: cfg.Cooldown, seed: maphash.MakeSeed(),
		silent: map[uint64]silence{}, probing: map[uint64]bool{},
	}
}

// admit returns the failure of a message whose request may not start. Otherwise the caller must
// call done when it has reported the result of the request.
//
// A message uses an attempt only during a cooldown, when a recent request has timed out. If only
// probes used attempts, a backlog would take years to fail. A message that is younger than grace
// uses none. That depends on the message's age, and not on the length of the outage, which a
// restart would forget. DueAt and EnqueuedAt are both the database's times.
func (e *endpoints) admit(d outbox.Delivery) (done func(), err error) {
	key := maphash.String(e.seed, d.Recipient)
	e.mu.Lock()
	defer e.mu.Unlock()
	switch s := e.silent[key]; {
	case s.timeouts < maxTimeouts:
		return func() {}, nil
	case time.Now().Before(s.until):
		return nil, e.down(d.DueAt.Sub(d.EnqueuedAt) >= grace)
	case e.probing[key] || !e.mayProbe(key, s.until): // the endpoint may have recovered
		return nil, e.down(false)
	}
	e.probing[key] = true
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.probing, key)
	}, nil
}

// mayProbe reports whether a probe is free for an endpoint whose cooldown ended at since. The
// caller holds mu.
func (e *endpoints) mayProbe(key uint64, since time.Time) bool {
	now := time.Now()
	// A waiting message returns within a cooldown, unless it has ended or gone to another process.
	gone := now.Sub(e.next.asked) > 2*e.cooldown
	if gone || key == e.next.key || since.Before(e.next.since) {
		e.next = candidate{key, since, now}
	}
	free := maxProbes - len(e.probing)
	if key != e.next.key {
		return free > 1
	}
	if free > 0 {
		e.next = candidate{}
	}
	return free > 0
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

// down returns the failure of a message that was not admitted. The delay is random, so that a
// backlog does not return all at once.
func (e *endpoints) down(usesAttempt bool) error {
	f := &policy.Failure{
		Category: policy.CategoryTimeout, Code: "endpoint_down",
		RetryAfter: e.cooldown - rand.N(e.cooldown/2), RetryAlone: true,
	}
	if !usesAttempt {
		// Unlike other unattempted messages, deferred ones do not make ProcessAll give up.
		f.Category, f.Unattempted = policy.CategoryDeferred, true
	}
	return f
}
