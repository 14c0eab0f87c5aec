package transporttest

import (
	"context"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
)

// Prompt is how long a call may take to return after its context is done. The processor abandons
// the call soon after that.
const Prompt = 100 * time.Millisecond

const (
	usual = 20 * time.Second // timeout of a call that should get a response
	tries = 3                // repetitions of a time measurement; the shortest counts
)

// patience is how long the tests wait for a call after its context has ended, and for anything else
// that should happen at once.
var patience = 10 * time.Second

// answer is the result of a call.
type answer struct {
	id    string
	err   error
	late  time.Duration // time since the context ended; zero if it had not
	ended bool          // whether the context had ended
}

// call calls Send once. It uses a separate goroutine, so that a call that never returns fails the
// test instead of blocking it. A panic also fails the test.
func call(ctx context.Context, t *testing.T, transport outbox.Transport, d outbox.Delivery) answer {
	t.Helper()
	type result struct {
		id    string
		err   error
		panic string
	}
	done := make(chan result, 1)
	go func() {
		var r result
		defer func() {
			if v := recover(); v != nil {
				r.panic = fmt.Sprintf("%v\n%s", v, debug.Stack())
			}
			done <- r
		}()
		r.id, r.err = transport.Send(ctx, d)
	}()
	var a answer
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
		ended := time.Now()
		select {
		case r = <-done:
			a.late, a.ended = time.Since(ended), true
		case <-time.After(patience):
			t.Fatalf("Send has not returned %v after its context ended", patience)
		}
	}
	if r.panic != "" {
		t.Fatalf("Send panicked: %s", r.panic)
	}
	a.id, a.err = r.id, r.err
	return a
}

// send calls Send with enough time for a response.
func send(t *testing.T, transport outbox.Transport, d outbox.Delivery) answer {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), usual)
	defer cancel()
	a := call(ctx, t, transport, d)
	if a.ended {
		t.Fatalf("Send has not returned within %v", usual)
	}
	return a
}

// sendAccepted calls Send with a delivery that the provider accepts.
func sendAccepted(t *testing.T, transport outbox.Transport, d outbox.Delivery) answer {
	t.Helper()
	a := send(t, transport, d)
	if a.err != nil {
		t.Fatalf("the provider accepts, but Send returned: %v", a.err)
	}
	return a
}

// another returns d as a delivery of another message, with a different key for each n.
func another(d outbox.Delivery, n int) outbox.Delivery {
	d.ID += int64(n)
	d.MessageID = fmt.Sprintf("0190b5a4-7c1e-7d2a-9f00-%012x", n)
	d.ProviderKey = fmt.Sprintf("tenant:other-key-%d", n)
	return d
}

// poll waits until so returns true. It returns false when patience is exceeded.
func poll(so func() bool) bool {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); !so(); <-tick.C {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
