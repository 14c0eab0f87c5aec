package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// composer builds a random transport from our wrappers and from functions that report truthfully.
// Providers that stand in for each other share one channel, so a message that two of them accept is
// a duplicate too.
type composer struct {
	t        *testing.T
	channels []*healthy

	mu     sync.Mutex
	random *rand.Rand
}

func (c *composer) intN(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.IntN(n)
}

func (c *composer) channel() *healthy {
	c.channels = append(c.channels, &healthy{})
	return c.channels[len(c.channels)-1]
}

var (
	errorsBeforeAccepting = []error{
		policy.Failure{Category: policy.CategoryNetwork, Code: "503"},
		policy.Failure{Category: policy.CategoryRejected, Code: "400"},
		policy.Failure{Category: policy.CategoryRateLimited, Unattempted: true},
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED},
	}
	errorsAfterAccepting = []error{
		policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true},
		&net.OpError{Op: "read", Err: syscall.ECONNRESET},
		&net.OpError{Op: "read", Err: syscall.EHOSTUNREACH},
		errors.New("malformed response"),
	}
)

// request calls a provider that refuses a third of its requests, and loses half of the other
// responses.
func (c *composer) request(ctx context.Context, h *healthy, recipients ...string) error {
	if c.intN(3) == 0 {
		return errorsBeforeAccepting[c.intN(len(errorsBeforeAccepting))]
	}
	if err := h.accept(ctx, recipients...); err != nil || c.intN(2) == 0 {
		return err
	}
	return errorsAfterAccepting[c.intN(len(errorsAfterAccepting))]
}

func (c *composer) transport(h *healthy, depth int) outbox.Transport {
	if depth == 0 {
		return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			return "", c.request(ctx, h, d.Recipient)
		})
	}
	next := func() outbox.Transport { return c.transport(h, depth-1) }
	switch c.intN(10) {
	case 0:
		return withLimit(c.t, next(), float64(1+c.intN(10)))
	case 1:
		return withMux(c.t, outbox.Fallback(next()))
	case 2:
		return c.batch(h)
	case 3:
		return ownCode(flatten).transport(next())
	case 4:
		return ownCode(scopeToTenant).transport(next())
	case 5:
		return oneAfterAnother(c.transport(c.channel(), depth-1), next())
	case 6, 7:
		first, second := next(), next()
		return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			_, err := first.Send(ctx, d)
			return "", failOver(err, func() (string, error) { return second.Send(ctx, d) })
		})
	default:
		return emailsBy(c.t, c.sender(h, depth))
	}
}

func (c *composer) sender(h *healthy, depth int) email.Sender {
	switch n := c.intN(4); {
	case n == 0:
		return h.smtpSender(c.t)
	case n > 1 && depth > 0:
		return email.Fallback(c.sender(h, depth-1), c.sender(h, depth-1))
	}
	next := c.transport(h, max(depth-1, 0))
	return email.SenderFunc(func(ctx context.Context, e email.Email) (string, error) {
		return next.Send(ctx, outbox.Delivery{Recipient: e.To.Address, ProviderKey: e.ProviderKey})
	})
}

func (c *composer) batch(h *healthy) outbox.Transport {
	transport, err := outbox.Batch(outbox.BatchConfig{Size: 2 + c.intN(3), Keyed: c.intN(2) == 0},
		func(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			var to []string
			for _, d := range ds {
				to = append(to, d.Recipient)
			}
			second := func() (string, error) { return "", c.request(ctx, h, to...) }
			return make([]outbox.BatchResult, len(ds)), failOver(c.request(ctx, h, to...), second)
		})
	require.NoError(c.t, err)
	return transport
}

// opaque reports whether err says nothing about its outcome. Truthful code returns it as it is.
func opaque(err error) bool { return policy.FailureOf(err).Category == policy.CategoryUnknown }

func scopeToTenant(_ context.Context, _ string, call func() (string, error)) (string, error) {
	id, err := call()
	if err == nil || opaque(err) {
		return id, err
	}
	f := policy.FailureOf(err)
	f.Scope = policy.ScopeTenant
	return "", fmt.Errorf("send: %w", f)
}

// failOver makes a second call if the first, which returned err, has sent nothing.
func failOver(err error, second func() (string, error)) error {
	if err == nil || opaque(err) || policy.FailureOf(err).OutcomeUnknown {
		return err
	}
	_, otherErr := second()
	if otherErr == nil || opaque(otherErr) {
		return otherErr
	}
	return errors.Join(err, otherErr)
}

func oneAfterAnother(first, second outbox.Transport) outbox.Transport {
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		if _, err := first.Send(ctx, d); err != nil {
			return "", err
		}
		if _, err := second.Send(ctx, d); err != nil {
			f := policy.FailureOf(err)
			f.OutcomeUnknown = true // the first has accepted it
			return "", f
		}
		return "", nil
	})
}

// A seed fixes the transport, but not the order in which concurrent calls draw their faults.
func TestNoCompositionOfTransportsSendsTwiceWithAtMostOnce(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		outcomes := map[string]int{
			"status = 'sent' AND attempts > 1": 0, "status = 'rejected'": 0,
			"last_error_category = 'outcome_unknown' AND last_error_code = 'stopped'":  0,
			"last_error_category = 'outcome_unknown' AND last_error_code <> 'stopped'": 0,
		}
		for seed := range uint64(60) {
			deliverAtMostOnce(t, r, seed, nil)
			for condition := range outcomes {
				outcomes[condition] += r.Count(condition)
			}
			r.Exec("DELETE FROM outbox")
		}
		for condition, n := range outcomes {
			require.Positive(t, n, "no seed has ended with %s", condition)
		}
	})
}

func TestNoClassesSendTwiceWithAtMostOnce(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		for seed := range uint64(32) {
			classes := map[policy.Category]policy.Class{}
			for bit, category := range []policy.Category{"rejected", "network", "unknown", "rate_limited"} {
				classes[category] = []policy.Class{policy.Transient, policy.Permanent}[seed>>bit&1]
			}
			deliverAtMostOnce(t, r, seed, classes)
			r.Exec("DELETE FROM outbox")
		}
	})
}

func deliverAtMostOnce(t *testing.T, r *rig.Rig, seed uint64, classes map[policy.Category]policy.Class) {
	c := &composer{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	topic := outbox.TopicConfig{Transport: c.transport(c.channel(), 1+c.intN(3)), Classes: classes}
	enqueueBacklog(t, r)
	r.Exec("UPDATE outbox SET max_attempts = 4")
	for run := 0; r.Count("status = 'pending'") > 0; run++ {
		require.Less(t, run, 100, "seed %d: some messages never get an outcome", seed)
		runAndStop(r, topic, time.Duration(100+c.intN(4000))*time.Millisecond, time.Duration(c.intN(6))*time.Second)
		require.Zero(t, r.Count("status = 'processing'"), "seed %d: a stop has left leases", seed)
		r.MakeDue()
	}
	for _, h := range c.channels {
		accepted := slices.Sorted(slices.Values(h.recipients()))
		require.Equal(t, slices.Compact(slices.Clone(accepted)), accepted, "seed %d: duplicates", seed)
	}
	for _, record := range r.Records() {
		accepted := slices.Contains(c.channels[0].recipients(), record.Recipient)
		if record.Status == outbox.StatusSent || record.UnknownSince == nil {
			require.Equal(t, accepted, record.Status == outbox.StatusSent, "seed %d: %s", seed, record.Recipient)
		}
	}
}
