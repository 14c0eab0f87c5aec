package webhook_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	deadURL  = "https://shop.invalid/hooks/private-token"
	otherURL = "https://shop.invalid/hooks/other"
)

// network answers requests without a connection. Until told otherwise, only otherURL responds.
type network struct {
	requests atomic.Int64
	answer   func() (status int, err error) // nil: hang
}

func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	n.requests.Add(1)
	switch {
	case r.URL.String() == otherURL:
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	case n.answer != nil:
		status, err := n.answer()
		return &http.Response{StatusCode: status, Body: http.NoBody}, err
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// onNetwork runs a test in virtual time. A request times out after two seconds.
func onNetwork(t *testing.T, cfg webhook.Config, test func(*testing.T, *webhook.Transport, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{}
		cfg.RoundTripper, cfg.Timeout = n, 2*time.Second
		if cfg.Secrets == nil {
			cfg.Secrets = fixed(secret)
		}
		test(t, newTransport(t, cfg), n)
	})
}

// requireCodes sends one message to deadURL for each code.
func requireCodes(t *testing.T, transport outbox.Transport, codes ...string) {
	t.Helper()
	for i, code := range codes {
		require.Equal(t, code, policy.FailureOf(send(t, transport, deadURL)).Code, "message %d", i+1)
	}
}

func takeDown(t *testing.T, transport outbox.Transport) {
	t.Helper()
	requireCodes(t, transport, "timeout", "timeout", "timeout", "endpoint_down")
}

func TestAnEndpointThatHangsIsNotCalled(t *testing.T) {
	onNetwork(t, webhook.Config{}, func(t *testing.T, transport *webhook.Transport, n *network) {
		takeDown(t, transport)
		for age, want := range map[time.Duration]policy.Failure{
			5*time.Minute - 1: {Category: policy.CategoryDeferred, Unattempted: true},
			5 * time.Minute:   {Category: policy.CategoryTimeout},
		} {
			d := delivery(deadURL)
			d.DueAt = d.EnqueuedAt.Add(age)
			_, err := transport.Send(t.Context(), d)
			got := failure(t, err)
			require.InDelta(t, 22.5, got.RetryAfter.Seconds(), 7.5)
			want.Code, want.RetryAlone, want.RetryAfter = "endpoint_down", true, got.RetryAfter
			require.Equal(t, want, got, "it has no cause that could name the URL")

			lane := policy.Lane{}.Next(policy.AnswerOf(err), false, policy.Breaker{Failures: 1}, 0)
			require.Zero(t, lane, "it opens no breaker")
			lane = policy.Lane{Reason: policy.HoldRateLimited}.Next(policy.AnswerOf(err), true, policy.Breaker{}, 0)
			require.Zero(t, lane.Left, "as the probe of a lane, it does not prolong the hold")
			require.Equal(t, policy.StatusPending, policy.SettleAtMostOnce(err, 1, 2, policy.Backoff{}, 0).Status)
		}
		require.EqualValues(t, 3, n.requests.Load())
		require.NoError(t, send(t, transport, otherURL))
	})
}

func TestOneMessageProbesAnEndpoint(t *testing.T) {
	onNetwork(t, webhook.Config{Cooldown: time.Minute}, func(t *testing.T, transport *webhook.Transport, n *network) {
		takeDown(t, transport)
		for probes := range 3 {
			<-time.After(time.Minute - 1)
			requireCodes(t, transport, "endpoint_down")
			<-time.After(1)
			var senders sync.WaitGroup
			for range 20 {
				senders.Go(func() {
					_, err := transport.Send(t.Context(), delivery(deadURL))
					assert.Error(t, err)
				})
			}
			senders.Wait()
			require.EqualValues(t, 4+probes, n.requests.Load())
		}
	})
}

func TestOnlyTimeoutsInARowCount(t *testing.T) {
	for code, answer := range map[string]func() (int, error){
		"":          func() (int, error) { return http.StatusOK, nil },
		"503":       func() (int, error) { return http.StatusServiceUnavailable, nil },
		"no_answer": func() (int, error) { return 0, errors.New("reset") },
	} {
		onNetwork(t, webhook.Config{}, func(t *testing.T, transport *webhook.Transport, n *network) {
			requireCodes(t, transport, "timeout", "timeout")
			n.answer = answer
			requireCodes(t, transport, code, code, code, code)
			n.answer = nil
			takeDown(t, transport)

			<-time.After(webhook.DefaultCooldown)
			n.answer = answer
			requireCodes(t, transport, code, code)
			require.Zero(t, transport.Remembered())
		})
	}
}

func TestTheProcessorsTimeoutCounts(t *testing.T) {
	onNetwork(t, webhook.Config{}, func(t *testing.T, transport *webhook.Transport, _ *network) {
		takeDown(t, outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return transport.Send(ctx, d)
		}))
	})
}

func TestWhatIsNotTheEndpointsFaultDoesNotCount(t *testing.T) {
	slow := false
	secrets := func(ctx context.Context, _ outbox.Delivery) ([]string, error) {
		if slow {
			<-ctx.Done()
		}
		return []string{secret}, nil
	}
	onNetwork(t, webhook.Config{Secrets: secrets}, func(t *testing.T, transport *webhook.Transport, n *network) {
		inconclusive := func() {
			slow = true
			requireCodes(t, transport, "timeout", "timeout", "timeout", "timeout")
			slow = false
			for range 4 {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, cancel)
				_, err := transport.Send(ctx, delivery(deadURL))
				require.Equal(t, "canceled", failure(t, err).Code)
			}
		}
		inconclusive()
		takeDown(t, transport)
		<-time.After(webhook.DefaultCooldown)
		inconclusive() // each is a probe, and makes way for the next
		requireCodes(t, transport, "timeout", "endpoint_down")

		<-time.After(webhook.DefaultCooldown)
		n.answer = func() (int, error) { panic("in the RoundTripper") }
		require.Panics(t, func() { _ = send(t, transport, deadURL) })
		n.answer = nil
		<-time.After(2*time.Second + webhook.DefaultCooldown)
		requireCodes(t, transport, "timeout")
	})
}

func TestEndpointsAreRememberedUpToALimit(t *testing.T) {
	onNetwork(t, webhook.Config{}, func(t *testing.T, transport *webhook.Transport, _ *network) {
		for i := range 10_100 {
			require.Error(t, send(t, transport, fmt.Sprint(deadURL, i)))
		}
		takeDown(t, transport)
		require.Equal(t, 10_000, transport.Remembered())
	})
}

func TestCooldownSetting(t *testing.T) {
	onNetwork(t, webhook.Config{Cooldown: -1}, func(t *testing.T, transport *webhook.Transport, _ *network) {
		requireCodes(t, transport, "timeout", "timeout", "timeout", "timeout")
		require.Zero(t, transport.Remembered())
	})
	for _, cooldown := range []time.Duration{time.Second - 1, time.Hour + 1} {
		_, err := webhook.New(webhook.Config{Secrets: fixed(secret), Cooldown: cooldown})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, "Cooldown")
	}
}

// A host that drops packets fails the connection attempt, which has a shorter limit than Timeout.
func TestASlowFailureCountsAsATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{answer: func() (int, error) {
			<-time.After(10 * time.Second)
			return 0, errors.New("no route")
		}}
		transport := newTransport(t, webhook.Config{Secrets: fixed(secret), RoundTripper: n})
		requireCodes(t, transport, "no_answer", "no_answer", "no_answer", "endpoint_down")
	})
}

// sendOld sends a message that is too old to wait for free during a cooldown.
func sendOld(t *testing.T, transport outbox.Transport, url string) error {
	d := delivery(url)
	d.DueAt = d.EnqueuedAt.Add(24 * time.Hour)
	_, err := transport.Send(t.Context(), d)
	return err
}

func TestMessagesKeepTheirAttemptsWhileAProbeDecides(t *testing.T) {
	onNetwork(t, webhook.Config{}, func(t *testing.T, transport *webhook.Transport, n *network) {
		takeDown(t, transport)
		<-time.After(time.Hour)
		n.answer = func() (int, error) {
			<-time.After(time.Second)
			return http.StatusOK, nil
		}
		probe := make(chan error)
		go func() { probe <- sendOld(t, transport, deadURL) }()
		synctest.Wait()
		require.True(t, failure(t, sendOld(t, transport, deadURL)).Unattempted)
		require.NoError(t, <-probe)
		require.NoError(t, sendOld(t, transport, deadURL))
	})
}

// roundTripFunc is an http.RoundTripper.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Sixty dead endpoints get a message every second. Another one recovers, and has a single message.
func TestProbesAreFewAndReachEveryEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hanging atomic.Int64
		var recovered atomic.Bool
		transport := newTransport(t, webhook.Config{
			Secrets: fixed(secret),
			RoundTripper: roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if r.URL.String() == otherURL && recovered.Load() {
					return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
				}
				hanging.Add(1)
				defer hanging.Add(-1)
				<-r.Context().Done()
				return nil, r.Context().Err()
			}),
		})
		var senders sync.WaitGroup
		defer senders.Wait()
		traffic := func() {
			for i := range 60 {
				senders.Go(func() { _ = sendOld(t, transport, fmt.Sprint(deadURL, i)) })
			}
			synctest.Wait()
		}
		for range 3 {
			traffic()
			senders.Go(func() { _ = sendOld(t, transport, otherURL) })
		}
		senders.Wait()
		recovered.Store(true)
		<-time.After(webhook.DefaultCooldown)

		for second := 0; ; second++ {
			traffic()
			require.LessOrEqual(t, hanging.Load(), int64(4))
			require.Less(t, second, 60*60, "the recovered endpoint gets no probe")
			if second%20 == 7 {
				err := sendOld(t, transport, otherURL)
				if err == nil {
					t.Log("delivered after", second, "seconds")
					return
				}
				require.True(t, failure(t, err).Unattempted)
			}
			<-time.After(time.Second)
		}
	})
}
