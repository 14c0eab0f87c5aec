package outbox

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/sleep"
	"github.com/gorm-outbox/outbox/policy"
)

// Limit returns a transport that calls t at most perSecond times per second in this process, evenly
// spaced. For a limit shared by all processes, use [TopicConfig].Rate.
//
// If t still returns a [policy.Failure] with the category rate_limited and a RetryAfter, all
// messages wait that long, unless RetryAlone is set. The processor also holds the topic in all
// processes; see [Lanes].
//
// A message that would have to wait more than half its Timeout is released instead: it returns to
// the table without using an attempt, and becomes due when it can be sent. Waiting messages occupy
// Concurrency slots, so give a topic with a low rate its own [TopicConfig].Concurrency. A message
// that t rejects without calling the provider still counts toward the rate.
//
// Released messages count as scheduled, so a backlog of them raises no alert. Limit logs a warning
// to [log/slog.Default] instead, at most every ten minutes.
//
// Limit returns [ErrInvalid] if t is nil or perSecond is not between 0.001 and 1,000,000.
// NewProcessor cannot check this, because a wrapper may hide the Limit.
func Limit(t Transport, perSecond float64) (Transport, error) {
	switch {
	case check.IsNil(t):
		return nil, check.Invalid("the transport passed to Limit is nil")
	case !(perSecond >= check.MinRate && perSecond <= check.MaxRate): // also NaN
		return nil, check.Invalid(
			"the rate passed to Limit is %v, must be %v to %v per second",
			perSecond, check.MinRate, check.MaxRate,
		)
	}
	return &limited{transport: t, rate: perSecond}, nil
}

type limited struct {
	transport Transport
	rate      float64

	mu     sync.Mutex
	next   time.Time // earliest start of the next send
	until  time.Time // end of the wait that the provider asked for
	warned time.Time // when a release was last logged
}

// Send calls the transport when the rate allows it.
func (l *limited) Send(ctx context.Context, d Delivery) (string, error) {
	if err := l.admit(ctx); err != nil {
		if ctx.Err() == nil {
			l.warn(d.Topic)
		}
		return "", err
	}
	id, err := l.transport.Send(ctx, d)
	l.obey(err)
	return id, err
}

// warnEvery is the shortest time between two warnings of one Limit.
const warnEvery = 10 * time.Minute

func (l *limited) warn(topic string) {
	l.mu.Lock()
	due := time.Since(l.warned) >= warnEvery
	if due {
		l.warned = time.Now()
	}
	l.mu.Unlock()
	if due {
		slog.Warn("outbox: Limit is postponing messages, which raises no alert however long they "+
			"wait; to be alerted, also set TopicConfig.Rate", "topic", topic, "per_second", l.rate)
	}
}

// admit waits until a send may start. It checks again after each wait, because the provider may
// have asked for a longer wait in the meantime.
func (l *limited) admit(ctx context.Context) error {
	for reserved := false; ; reserved = true {
		wait, ok := l.reserve(ctx, reserved)
		if !ok {
			return notYet(wait)
		}
		if wait <= 0 {
			return nil
		}
		sleep.For(ctx, wait)
		if ctx.Err() != nil {
			return notYet(0)
		}
	}
}

// reserve takes the next slot, unless one is already reserved, and returns the wait until then. ok
// is false if the wait is too long for the deadline of ctx.
func (l *limited) reserve(ctx context.Context, reserved bool) (wait time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	start := later(now, l.until)
	if !reserved {
		start = later(start, l.next)
	}
	wait = start.Sub(now)
	if deadline, bounded := ctx.Deadline(); ctx.Err() != nil ||
		bounded && wait > deadline.Sub(now)/2 {
		return wait, false
	}
	if !reserved {
		l.next = start.Add(time.Duration(float64(time.Second) / l.rate))
	}
	return wait, true
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// notYet returns the failure that releases a message. It adds a random delay, so that messages
// released together do not return together.
func notYet(wait time.Duration) error {
	spread := time.Duration(rand.Float64() * float64(min(wait, time.Minute)) / 4)
	return &policy.Failure{
		Category: policy.CategoryRateLimited, Code: "held_back", RetryAfter: wait + spread,
		Unattempted: true,
	}
}

// maxHalt is the longest time for which one answer of the provider stops all sends.
const maxHalt = time.Hour

// obey stores the wait that the provider asked for.
func (l *limited) obey(err error) {
	f, _ := policy.AsFailure(err)
	if err == nil || f.Category != policy.CategoryRateLimited || f.RetryAfter <= 0 || f.RetryAlone {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = later(l.until, time.Now().Add(min(f.RetryAfter, maxHalt)))
}
