package outboxtest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
)

// waitLimit is the longest time that the helpers wait for an event.
const waitLimit = 30 * time.Second

// Recorder is a transport that records deliveries and returns scripted results. Each delivery
// consumes one [Result]. After the last one, every delivery is accepted with a generated ID. The
// zero value accepts everything. A Recorder is safe for concurrent use. Several topics and
// processors can share it.
type Recorder struct {
	mu         sync.Mutex
	deliveries []outbox.Delivery
	script     []Result
	matching   []matching
	inside     map[string]int // current deliveries by identity
	most       int
	arrived    chan struct{} // closed when the next delivery arrives
}

// matching holds the results for some of the messages.
type matching struct {
	match   func(outbox.Delivery) bool
	results []Result
}

var _ outbox.Transport = (*Recorder)(nil)

// NewRecorder returns a recorder that returns the results in order.
func NewRecorder(results ...Result) *Recorder { return new(Recorder).Then(results...) }

// Then appends results to the script.
func (r *Recorder) Then(results ...Result) *Recorder {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.script = append(r.script, results...)
	return r
}

// For scripts results for the deliveries that match. Matching deliveries fall back to the main
// script once these results are used up. match must not call the recorder.
func (r *Recorder) For(match func(outbox.Delivery) bool, results ...Result) *Recorder {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.matching = append(r.matching, matching{match, results})
	return r
}

// OfType returns a function for [Recorder.For] that matches deliveries of a type.
func OfType(name string) func(outbox.Delivery) bool {
	return func(d outbox.Delivery) bool { return d.Type == name }
}

// Send implements [outbox.Transport].
func (r *Recorder) Send(ctx context.Context, d outbox.Delivery) (externalID string, err error) {
	result, n := r.enter(d)
	defer r.leave(d)
	if result.play == nil {
		return fmt.Sprintf("outboxtest-%d", n), nil
	}
	return result.play(ctx, d)
}

// SendBatch is an [outbox.BatchFunc], for applications that use [outbox.Batch]. Each message gets
// the result that Send would return.
func (r *Recorder) SendBatch(
	ctx context.Context, ds []outbox.Delivery,
) ([]outbox.BatchResult, error) {
	results := make([]outbox.BatchResult, len(ds))
	for i, d := range ds {
		results[i].ExternalID, results[i].Err = r.Send(ctx, d)
	}
	return results, nil
}

// enter records a delivery. It returns the result and the number of the delivery, starting at 1.
func (r *Recorder) enter(d outbox.Delivery) (Result, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deliveries = append(r.deliveries, clone(d))
	if r.inside == nil {
		r.inside = map[string]int{}
	}
	r.inside[identity(d)]++
	r.most = max(r.most, r.inside[identity(d)])
	if r.arrived != nil {
		close(r.arrived)
		r.arrived = nil
	}
	return r.next(d), len(r.deliveries)
}

// identity tells messages apart, even those that share a message id or have no provider key.
func identity(d outbox.Delivery) string { return d.MessageID + " " + d.ProviderKey }

func (r *Recorder) next(d outbox.Delivery) Result {
	for i := range r.matching {
		if m := &r.matching[i]; len(m.results) > 0 && m.match(d) {
			return shift(&m.results)
		}
	}
	if len(r.script) > 0 {
		return shift(&r.script)
	}
	return Result{}
}

func shift(results *[]Result) Result {
	first := (*results)[0]
	*results = (*results)[1:]
	return first
}

func (r *Recorder) leave(d outbox.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inside[identity(d)]--; r.inside[identity(d)] == 0 {
		delete(r.inside, identity(d))
	}
}

// clone returns a copy of d that shares no memory with it.
func clone(d outbox.Delivery) outbox.Delivery {
	d.Payload = bytes.Clone(d.Payload)
	d.Headers = maps.Clone(d.Headers)
	return d
}

// Deliveries returns all deliveries so far in arrival order, including those in flight.
func (r *Recorder) Deliveries() []outbox.Delivery {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]outbox.Delivery(nil), r.deliveries...)
}

// Count returns the number of deliveries so far.
func (r *Recorder) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.deliveries)
}

// Concurrent returns the highest number of simultaneous deliveries of the same message. The outbox
// keeps it at 1 as long as the worker that holds the lease is alive.
func (r *Recorder) Concurrent() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.most
}

// WaitFor waits up to 30 seconds for n deliveries and returns all deliveries so far. The test fails
// if there are fewer.
func (r *Recorder) WaitFor(t TB, n int) []outbox.Delivery {
	t.Helper()
	limit := time.NewTimer(waitLimit)
	defer limit.Stop()
	for {
		arrived := r.nextArrival()
		if deliveries := r.Deliveries(); len(deliveries) >= n {
			return deliveries
		}
		select {
		case <-arrived:
		case <-limit.C:
			t.Errorf("waited %v for %d deliveries, had %d", waitLimit, n, r.Count())
			t.FailNow()
			return nil
		}
	}
}

// nextArrival returns a channel that is closed when the next delivery arrives.
func (r *Recorder) nextArrival() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.arrived == nil {
		r.arrived = make(chan struct{})
	}
	return r.arrived
}
