package mix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
)

// trait is what is special about a regular message, with or without the disturbance.
type trait int

const (
	plain      trait = iota
	flaky            // the provider fails for it once
	deferred         // Before defers it
	unwanted         // Before drops it
	perishable       // it expires a second after it is due
)

// deferral is for how long Before defers a message.
const deferral = 2 * time.Second

// message is a message and what the test knows about it.
type message struct {
	outbox.Message
	name    string
	trait   trait
	backlog bool
	first   bool       // it is due before the backlog, so it must not wait for it
	bad     bool       // the disturbance applies to it
	earlier []*message // of its ordering key
	id      int64
	due     time.Time

	called       bool
	inCall       bool
	overtaken    bool      // a later message of its key has been in a call
	failed       int       // the last attempt that failed calls explain
	unknown      int       // calls whose outcome the processor cannot know
	undivided    bool      // one of those is repeated whole, or never; see outbox.Batch
	keyMayChange bool      // its call had a message that can expire; see outbox.BatchKey
	accepted     time.Time // for the first time
	copies       int       // that the recipient has received
	orphaned     bool      // a killed process had claimed it
	mayBeDead    bool      // the last answer may have ended it
	withdrawn    bool      // dropped or cancelled
	redriven     time.Time
}

func (m *message) String() string {
	return fmt.Sprintf("%s (id %d, tenant %q, key %q)", m.name, m.id, m.TenantID, m.OrderingKey)
}

// done reports whether nothing more has to happen to the message.
func (m *message) done() bool {
	// A processor counts the time to expiry from before its claim, so it may give up that much sooner.
	expired := !m.ExpiresAt.IsZero() && time.Until(m.ExpiresAt) < 2*virtual.Latency+virtual.SlowLatency
	return m.copies > 0 || m.withdrawn || expired
}

// provider receives the calls of all processes, and checks each as it arrives.
type provider struct {
	config
	t        *testing.T
	mu       sync.Mutex
	messages map[int64]*message
	callKeys map[string]bool // of the keyed calls that it has accepted
	problems []string

	second   time.Time // the window of the limit on requests
	requests int       // in that window

	providerKeys map[string]*message
	routed       map[string]bool // the provider keys of the copies that have arrived

	// The disturbance sets these.
	refusal     error     // the result of each bad message
	callError   error     // the result of a call with a bad message
	outage      error     // the result of every call for the topic
	broken      *process  // whose calls for the topic all fail
	toLose      int       // how many more responses to lose
	pausedSince time.Time // of the bad messages
}

func (p *provider) problem(format string, args ...any) {
	p.problems = append(p.problems, fmt.Sprintf(format, args...))
}

func (p *provider) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *provider) before(_ context.Context, d outbox.Delivery) outbox.Decision {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch m := p.messages[d.ID]; m.trait {
	case deferred:
		return outbox.Decision{Until: m.due.Add(deferral)}
	case unwanted:
		m.withdrawn = true
		return outbox.Decision{Drop: true}
	}
	return outbox.Decision{}
}

// errPanic stands for a panic of the batch function.
var errPanic = errors.New("the payload is poison")

// call takes effect at once, and returns after the CallTime.
func (p *provider) call(
	ctx context.Context, from *process, ds []outbox.Delivery,
) (results []outbox.BatchResult, err error) {
	ms := make([]*message, len(ds))
	p.locked(func() {
		for i, d := range ds {
			ms[i] = p.messages[d.ID]
			p.checkDelivery(ms[i], d)
			p.checkContent(ms[i], d)
			p.checkOrder(ms[i])
			ms[i].inCall = true
			if failing := d.Attempt >= 3; failing != (ds[0].Attempt >= 3) && !p.Keyed {
				p.problem("batch: %v at attempt %d shares a call with attempt %d", ms[i], d.Attempt, ds[0].Attempt)
			}
			if p.Group && d.TenantID != ds[0].TenantID {
				p.problem("batch: %v is in a call of tenant %q", ms[i], ds[0].TenantID)
			}
		}
		if len(ds) > max(p.Batch, 1) {
			p.problem("batch: a call has %d messages", len(ds))
		}
		results, err = p.answer(from, ms, outbox.BatchKey(ds))
		trace(p.t, "call of %v: %v %v", ms, results, err)
		perishes := slices.ContainsFunc(ms, func(m *message) bool { return m.trait == perishable })
		for i, m := range ms {
			m.keyMayChange = m.keyMayChange || perishes
			if err != nil {
				p.noteFailure(m, ds[i], err)
			} else if results[i].Err != nil {
				p.noteFailure(m, ds[i], results[i].Err)
			}
		}
		if err != nil && len(ds) == 1 && ds[0].Attempt >= 3 && p.Batch > 0 {
			p.noteFailedSample(ms[0])
		}
	})
	if p.StopTimeout == 0 {
		time.Sleep(p.CallTime)
	} else if p.cutOff(ctx) && err == nil && !slices.ContainsFunc(results, refused) {
		results, err = nil, ctx.Err()
		trace(p.t, "call of %v: cut off", ms)
		p.locked(func() {
			for i, m := range ms {
				p.noteFailure(m, ds[i], err)
			}
		})
	}
	if err == errHang {
		<-ctx.Done()
	}
	p.locked(func() {
		for _, m := range ms {
			m.inCall = false
		}
	})
	if err == errPanic {
		panic(err)
	}
	return results, err
}

// cutOff waits for the CallTime, and reports whether a stop has cancelled the call first. The
// response to accepted messages is then lost, and a refusal arrives just in time.
func (p *provider) cutOff(ctx context.Context) bool {
	select {
	case <-time.After(p.CallTime):
		return false
	case <-ctx.Done():
		return true
	}
}

func refused(r outbox.BatchResult) bool { return r.Err != nil }

var (
	errFlaky = &policy.Failure{Category: policy.CategoryUnknown, Code: "try_again"}
	errLost  = &policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true}
)

// answer decides the outcome of a call, and delivers the messages that it accepts.
func (p *provider) answer(from *process, ms []*message, key string) ([]outbox.BatchResult, error) {
	if ms[0].Topic == topic {
		if err := p.unavailable(from); err != nil {
			return nil, err
		}
	}
	anyBad := slices.ContainsFunc(ms, func(m *message) bool { return m.bad })
	if anyBad && p.callError != nil {
		return nil, p.callError
	}
	results := make([]outbox.BatchResult, len(ms))
	for i, m := range ms {
		switch {
		case m.bad && p.refusal != nil:
			results[i].Err = p.refusal
		case m.trait == flaky && m.failed == 0 && m.copies == 0:
			results[i].Err = errFlaky
		case p.Keyed && m.Topic == topic && p.callKeys[key] && m.copies > 0: // a known repeat
		default:
			p.deliver(m)
		}
	}
	p.callKeys[key] = true
	if p.toLose > 0 && ms[0].Topic == topic {
		if p.toLose--; p.toLose%2 == 0 {
			return nil, errLost
		}
	}
	return results, nil
}

// unavailable returns the error of a call that the provider does not look at.
func (p *provider) unavailable(from *process) error {
	if from == p.broken {
		return errDown
	}
	if p.outage != nil || p.Requests == 0 {
		return p.outage
	}
	if second := time.Now().Truncate(time.Second); !second.Equal(p.second) {
		p.second, p.requests = second, 0
	}
	if p.requests++; p.requests > p.Requests {
		return errTooMany
	}
	return nil
}

func (p *provider) deliver(m *message) {
	m.copies++
	m.mayBeDead = false
	if m.copies == 1 {
		m.accepted = time.Now()
		return
	}
	allowed := 1 + m.unknown
	if m.orphaned {
		allowed++
	}
	if m.Topic == topic && (p.Keyed && !m.keyMayChange || p.AtMostOnce) && m.redriven.IsZero() {
		allowed = 1
	}
	if m.copies > allowed {
		p.problem("duplicate: %v arrived %d times", m, m.copies)
	}
}

func (p *provider) noteFailure(m *message, d outbox.Delivery, err error) {
	m.failed = d.Attempt
	f, isFailure := policy.AsFailure(err)
	unknown := !isFailure || f.OutcomeUnknown
	if unknown {
		m.unknown++
		m.undivided = m.undivided || p.AtMostOnce || p.Keyed && err == errPanic
	}
	m.mayBeDead = policy.Classify(err) == policy.Permanent || d.Attempt == d.MaxAttempts ||
		unknown && p.AtMostOnce
}

// noteFailedSample counts a failure for the messages that may be in a batch with the sample. From the
// third attempt, a batch sends one message alone first, and the others fail with it without a call.
func (p *provider) noteFailedSample(sample *message) {
	for _, m := range p.messages {
		if m != sample && m.failed >= 2 && (m.copies == 0 || m.unknown > 0 && p.callError == nil) {
			m.failed++
		}
	}
}

func (p *provider) checkDelivery(m *message, d outbox.Delivery) {
	now := time.Now()
	attempts := 1 + m.failed
	if m.orphaned {
		attempts++
	}
	switch {
	case d.Attempt > attempts && !m.bad:
		p.problem("isolation: %v is at attempt %d, but failed calls explain only %d", m, d.Attempt, m.failed)
	case now.Before(m.due.Add(-time.Millisecond)): // the precision of SQLite
		p.problem("schedule: %v is sent %v early", m, m.due.Sub(now))
	case !m.ExpiresAt.IsZero() && now.After(m.ExpiresAt.Add(p.halving())):
		p.problem("schedule: %v is sent %v after it expired", m, now.Sub(m.ExpiresAt))
	case m.withdrawn || m.trait == unwanted || m.trait == deferred && now.Sub(m.due) < deferral:
		p.problem("before: %v is sent although it is dropped, cancelled or deferred", m)
	case m.bad && !p.pausedSince.IsZero() && now.Sub(p.pausedSince) > poll:
		p.problem("pause: %v is sent %v after the pause began", m, now.Sub(p.pausedSince))
	}
}

// redriveGrace is how long later messages may still pass a redriven one; see OnDeadContinue.
const redriveGrace = 4 * time.Second

func (p *provider) checkOrder(m *message) {
	if m.inCall {
		p.problem("duplicate: %v is in two calls at once", m)
	}
	if m.overtaken && !m.orphaned && m.redriven.IsZero() {
		p.problem("order: %v comes after a later message", m)
	}
	redriven := 0
	for _, e := range m.earlier {
		if !p.Block && !e.redriven.IsZero() && time.Since(e.redriven) < redriveGrace {
			redriven++
		}
	}
	for _, e := range m.earlier {
		e.overtaken = true
		if redriven >= 10 && !e.redriven.IsZero() { // so many do not wait for the run in flight
			continue
		}
		passable := e.mayBeDead && !p.Block && (e.redriven.IsZero() || time.Since(e.redriven) < redriveGrace)
		if e.inCall || !e.done() && !passable {
			p.problem("order: %v does not wait for %v", m, e)
		}
	}
}
