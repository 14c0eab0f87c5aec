package email_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

var (
	http503     = policy.Failure{Category: policy.CategoryNetwork, Code: "http_503", OutcomeUnknown: true}
	unreachable = policy.Failure{Category: policy.CategoryNetwork, Code: "connect"}
	wrongToken  = policy.Failure{Category: policy.CategoryCredentials, RetryAfter: time.Minute}
	atQuota     = policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: 20 * time.Hour}
	throttled   = policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Second}
	oversized   = policy.Failure{Category: policy.CategoryRejected, Code: "too_large", Unattempted: true}
	noMailbox   = policy.Failure{Category: policy.CategoryNumber}
	optedOut    = policy.Failure{Category: policy.CategorySuppressed, Unattempted: true}

	errHangs  = errors.New("the provider waits for the end of the context")
	errPanics = errors.New("the provider panics")
)

// providers is a Fallback whose senders a, b and c return the errors of the same names.
type providers struct {
	email.Sender
	a, b, c error
	calls   string // the senders that the last attempt called, in order
}

func (p *providers) sender(name string, result *error) email.Sender {
	return email.SenderFunc(func(ctx context.Context, _ email.Email) (string, error) {
		p.calls += name
		switch *result {
		case errHangs:
			<-ctx.Done()
			return "", fmt.Errorf("posting: %w", ctx.Err())
		case errPanics:
			panic(errPanics)
		}
		return name, *result
	})
}

// withProviders runs a subtest in virtual time, with Fallback(a, b).
func withProviders(t *testing.T, name string, test func(*testing.T, *providers)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := &providers{}
			p.Sender = email.Fallback(p.sender("a", &p.a), p.sender("b", &p.b))
			test(t, p)
		})
	})
}

func newEmail() email.Email { return email.Email{MessageID: uuid.NewString(), Attempt: 1} }

func tiedEmail() email.Email {
	return email.Email{MessageID: uuid.NewString(), Attempt: 2, UnknownSince: time.Now()}
}

// attempt sends e as a processor does.
func (p *providers) attempt(e email.Email) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	p.calls = ""
	_, err := p.Send(ctx, e)
	if ctx.Err() != nil {
		return policy.TimedOut(err)
	}
	return err
}

// route returns the senders that an attempt at e calls.
func (p *providers) route(e email.Email) string {
	_ = p.attempt(e)
	return p.calls
}

// routes sends n new emails.
func (p *providers) routes(n int) string {
	var all []string
	for range n {
		all = append(all, p.route(newEmail()))
	}
	return strings.Join(all, " ")
}

func (p *providers) startTakeover(t *testing.T) {
	t.Helper()
	p.a = http503
	require.Equal(t, "a a a b", p.routes(4))
}

func stopped() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestTheSecondTakesOverAfterThreeUnknownOutcomes(t *testing.T) {
	for name, failure := range map[string]error{
		"503": http503, "no response": errHangs, "no category": policy.Failure{OutcomeUnknown: true},
		"reset":  &net.OpError{Op: "read", Err: syscall.ECONNRESET},
		"joined": errors.Join(unreachable, syscall.ECONNRESET),
	} {
		withProviders(t, name, func(t *testing.T, p *providers) {
			p.a = failure
			require.Equal(t, "a a a b b", p.routes(5))

			err := p.attempt(tiedEmail())
			require.Equal(t, "a", p.calls)
			require.Empty(t, policy.AnswerOf(err).Provider, "a tied email opens no breaker")
			outcome := policy.Settle(err, 2, 2, policy.Backoff{}, 0)
			require.Equal(t, policy.StatusFailed, outcome.Status, "it uses its attempts")
			require.True(t, outcome.Unknown)
			if failure == errHangs {
				require.ErrorAs(t, err, new(net.Error), "the context's error")
			}
		})
	}
}

func TestWhatTheFirstMayHaveAcceptedDoesNotSkipIt(t *testing.T) {
	withProviders(t, "after a plain error", func(t *testing.T, p *providers) {
		e := newEmail()
		p.a = errors.New("http2: client connection lost")
		require.Equal(t, "a", p.route(e))
		p.startTakeover(t)
		require.Equal(t, "a", p.route(e))
	})
	withProviders(t, "after a plain error in another process", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		require.Equal(t, "a", p.route(email.Email{MessageID: uuid.NewString(), Attempt: 2}))
	})
	withProviders(t, "redriven in a later outage", func(t *testing.T, p *providers) {
		e := newEmail()
		p.a = http503
		require.Equal(t, "a", p.route(e))
		p.a = nil
		require.Equal(t, "a", p.routes(1))
		p.startTakeover(t)
		require.Equal(t, "a", p.route(e))
	})
	withProviders(t, "behind a wrapper that repeats its call", func(t *testing.T, p *providers) {
		p.a = http503
		for range 3 {
			e := newEmail()
			for range 5 {
				require.Equal(t, "a", p.route(e))
			}
		}
		require.Equal(t, "b", p.routes(1))
	})
}

func TestTheFirstIsUsedAgainAfterItRecovers(t *testing.T) {
	withProviders(t, "a retry succeeds", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		p.a = nil
		require.NoError(t, p.attempt(tiedEmail()))
		require.Equal(t, "a a", p.routes(2))
	})
	withProviders(t, "there are no retries", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		time.Sleep(15 * time.Minute)
		require.Equal(t, "a b", p.routes(2))
		p.a = unreachable
		time.Sleep(15 * time.Minute)
		require.Equal(t, "ab b", p.routes(2))
		p.a = nil
		time.Sleep(15*time.Minute - time.Second)
		require.Equal(t, "b", p.routes(1))
		time.Sleep(time.Second)
		require.Equal(t, "a a", p.routes(2))
	})
	withProviders(t, "a retry keeps failing", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		for range 6 {
			require.Equal(t, "b", p.routes(1))
			p.a = http503
			require.Error(t, p.attempt(tiedEmail()))
			p.a = nil
			time.Sleep(10 * time.Minute)
		}
		require.Equal(t, "a a", p.routes(2))
	})
}

func TestSomeFailuresAreNoOutage(t *testing.T) {
	withProviders(t, "every tenth", func(t *testing.T, p *providers) {
		for i := range 100 {
			if p.a = nil; i%10 == 0 {
				p.a = http503
			}
			require.Equal(t, "a", p.routes(1))
		}
	})
	withProviders(t, "one bad email", func(t *testing.T, p *providers) {
		p.a = http503
		e := newEmail()
		for range 16 {
			require.Equal(t, http503, p.attempt(e))
			e.Attempt, e.UnknownSince = e.Attempt+1, time.Now()
		}
		require.Equal(t, "a", p.routes(1))
	})
	withProviders(t, "a stop", func(t *testing.T, p *providers) {
		p.a = http503
		for range 5 {
			_, _ = p.Send(stopped(), newEmail())
		}
		require.Equal(t, "a", p.routes(1))
	})
	withProviders(t, "one tenant", func(t *testing.T, p *providers) {
		p.a = policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true, Scope: policy.ScopeTenant}
		require.Equal(t, "a a a a a", p.routes(5))
	})
}

func TestAFewRequestsThatTimeOutTogetherAreNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seconds int
		sender := email.Fallback(email.SenderFunc(func(_ context.Context, e email.Email) (string, error) {
			if e.Subject == "0" {
				time.Sleep(time.Minute)
				return "", http503
			}
			return "first", nil
		}), answering("second", nil, &seconds))
		var sends sync.WaitGroup
		for i := range 50 {
			sends.Go(func() { _, _ = sender.Send(t.Context(), email.Email{Subject: fmt.Sprint(i % 10)}) })
			synctest.Wait()
		}
		sends.Wait()
		_, err := sender.Send(t.Context(), newEmail())
		require.NoError(t, err)
		require.Zero(t, seconds)
	})
}

func TestTheSecondFailsDuringATakeover(t *testing.T) {
	for name, c := range map[string]struct {
		err         error
		route, next string
	}{
		"wrong token":  {wrongToken, "ba", "a"},
		"at its quota": {atQuota, "ba", "a"},
		"5xx":          {http503, "b", "a"},
		"no response":  {errHangs, "b", "a"},
		"plain error":  {errors.New("failed"), "b", "a"},

		"throttled":   {throttled, "b", "b"},
		"greylisted":  {policy.Failure{RetryAlone: true}, "b", "b"},
		"rejected":    {noMailbox, "ba", "b"},
		"too large":   {oversized, "ba", "b"},
		"suppressed":  {optedOut, "b", "b"},
		"may be sent": {policy.Failure{Category: policy.CategoryRejected, OutcomeUnknown: true}, "b", "b"},
	} {
		withProviders(t, name, func(t *testing.T, p *providers) {
			p.startTakeover(t)
			p.b = c.err
			err := p.attempt(newEmail())
			require.Equal(t, c.route, p.calls)
			if c.route == "ba" {
				require.Equal(t, http503, err)
			} else if c.err != errHangs {
				require.Equal(t, c.err, err)
			}
			p.b = nil
			require.Equal(t, c.next, p.routes(1))
		})
	}
}

func TestASecondThatDoesNotHelpKeepsNoEmailFromTheFirst(t *testing.T) {
	withProviders(t, "for one tenant", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		p.b = policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true, Scope: policy.ScopeTenant}
		require.Equal(t, "b", p.route(email.Email{TenantID: "acme"}))
		require.Equal(t, "a", p.route(email.Email{TenantID: "acme"}))
		require.Equal(t, "b", p.route(email.Email{TenantID: "bolt"}))
	})
	for name, putOff := range map[string]error{"throttled": throttled, "busy": policy.Failure{Unattempted: true}} {
		withProviders(t, name, func(t *testing.T, p *providers) {
			p.startTakeover(t)
			for _, p.b = range []error{putOff, putOff, nil, putOff, putOff, putOff} {
				require.Equal(t, "b", p.routes(1))
				time.Sleep(30 * time.Second)
			}
			require.Equal(t, "a", p.routes(1))
		})
	}
	withProviders(t, "untried", func(t *testing.T, p *providers) {
		p.a = http503
		require.Equal(t, "a a a", p.routes(3))
		require.Equal(t, http503, p.attempt(tiedEmail()), "the breaker still spares its attempts")
	})
	withProviders(t, "panic", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		p.b = errPanics
		require.Panics(t, func() { p.routes(1) })
		require.Equal(t, "a", p.routes(1))
	})
	withProviders(t, "a stop", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		for _, p.b = range []error{noMailbox, unreachable, http503} {
			p.calls = ""
			_, err := p.Send(stopped(), newEmail())
			require.Equal(t, "b", p.calls)
			require.Equal(t, policy.Transient, policy.Classify(err))
		}
	})
	withProviders(t, "the shorter delay applies", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		p.a, p.b = atQuota, unreachable
		require.Equal(t, unreachable, p.attempt(newEmail()))
	})
}

func TestATiedEmailWaitsAloneForAQuota(t *testing.T) {
	withProviders(t, "quota", func(t *testing.T, p *providers) {
		p.a = fmt.Errorf("the account of Acme: %w", atQuota)
		err := p.attempt(tiedEmail())
		require.Equal(t, policy.Answer{Provider: policy.ProviderNotAsked}, policy.AnswerOf(err))
		require.Equal(t, policy.Outcome{
			Status: policy.StatusPending, Delay: policy.MaxHold, Category: atQuota.Category, Unattempted: true,
		}, policy.Settle(err, 2, 2, policy.Backoff{}, 0))

		require.EqualError(t, err, p.a.Error())
		require.ErrorIs(t, err, p.a)
		var value policy.Failure
		require.ErrorAs(t, err, &value)
		require.True(t, value.RetryAlone)
	})
	withProviders(t, "a brief limit slows the topic", func(t *testing.T, p *providers) {
		p.a = throttled
		require.Equal(t, throttled, p.attempt(tiedEmail()))
	})
}

func TestAnEmailThatExceedsALimitOfTheSecondWaitsForTheFirst(t *testing.T) {
	withProviders(t, "limits", func(t *testing.T, p *providers) {
		for _, p.a = range []error{unreachable, atQuota, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}} {
			for _, p.b = range []error{
				oversized,
				policy.Failure{Category: policy.CategoryPayload, Code: "attachment_too_large"}, // Resend
				policy.Failure{Category: policy.CategoryTemplate, Code: "header_too_long"},     // SMTP
			} {
				err := p.attempt(newEmail())
				require.ErrorIs(t, err, p.a)
				require.Equal(t, policy.StatusPending, policy.SettleAtMostOnce(err, 1, 2, policy.Backoff{}, 0).Status)
				require.Zero(t, policy.Lane{}.Next(policy.AnswerOf(err), false, policy.Breaker{Failures: 1}, 0))
			}
		}
	})
	withProviders(t, "suppressed", func(t *testing.T, p *providers) {
		p.a, p.b = unreachable, optedOut
		require.Equal(t, optedOut, p.attempt(newEmail()))
	})
}

// Both nestings try the senders in order until one gives a final result, and lose no email.
func TestNestedFallbacks(t *testing.T) {
	for name, nest := range map[string]func(a, b, c email.Sender) email.Sender{
		"left":  func(a, b, c email.Sender) email.Sender { return email.Fallback(email.Fallback(a, b), c) },
		"right": func(a, b, c email.Sender) email.Sender { return email.Fallback(a, email.Fallback(b, c)) },
	} {
		withProviders(t, name, func(t *testing.T, p *providers) {
			restart := func() { p.Sender = nest(p.sender("a", &p.a), p.sender("b", &p.b), p.sender("c", &p.c)) }
			down := []error{unreachable, wrongToken, atQuota}
			for _, a := range down {
				for _, b := range down {
					restart()
					p.a, p.b, p.c = a, b, nil
					require.Equal(t, "abc abc abc abc", p.routes(4))
					p.c = oversized
					f := policy.FailureOf(p.attempt(newEmail()))
					require.True(t, f.RetryAlone)
					require.Equal(t, min(policy.FailureOf(a).RetryAfter, policy.FailureOf(b).RetryAfter, time.Hour), f.RetryAfter)
					p.b, p.c = oversized, nil
					// No Fallback switches for a limit of its first sender, so on the right it waits for a.
					want := map[string]policy.Class{"left": policy.OK, "right": policy.Transient}[name]
					require.Equal(t, want, policy.Classify(p.attempt(newEmail())))
				}
			}
			// During a takeover, an email finds the only sender that accepts it.
			for _, failure := range append(down, oversized, noMailbox) {
				for _, results := range [][3]error{
					{nil, failure, failure}, {nil, atQuota, failure}, {http503, nil, failure}, {unreachable, atQuota, nil},
				} {
					restart()
					p.a, p.b, p.c = http503, nil, nil
					require.Equal(t, "a a a", p.routes(3))
					require.Equal(t, "a", p.route(tiedEmail()))
					p.a, p.b, p.c = results[0], results[1], results[2]
					require.NoError(t, p.attempt(newEmail()), "%v", results)
				}
			}
		})
	}
}

func TestABacklogTriesTheFirstWheneverItsCountDoubles(t *testing.T) {
	withProviders(t, "two outages", func(t *testing.T, p *providers) {
		for range 2 {
			p.startTakeover(t)
			var probes []int
			for n := 2; n < 1024; n++ {
				if p.route(newEmail()) != "b" {
					probes = append(probes, n)
				}
			}
			require.Equal(t, []int{128, 256, 512}, probes)
			p.a = nil
			require.Equal(t, "a a", p.routes(2))
		}
	})
}

func TestWithABreakerATiedEmailUsesNoAttempts(t *testing.T) {
	attempt := &handback.Attempt{Breaker: true, MaxBackoff: policy.DefaultMax}
	ctx := context.WithValue(context.Background(), handback.Key{}, attempt)
	lastAttempt := func(sender email.Sender, tied time.Duration) policy.Outcome {
		e := tiedEmail()
		e.UnknownSince = time.Now().Add(-tied)
		_, err := sender.Send(ctx, e)
		return policy.Settle(fmt.Errorf("a wrapper: %w", err), 2, 2, policy.Backoff{}, 0)
	}
	withProviders(t, "during a takeover", func(t *testing.T, p *providers) {
		p.startTakeover(t)
		for _, sender := range []email.Sender{p, email.Fallback(p, p.sender("c", &p.c))} {
			for tied, wait := range map[time.Duration]time.Duration{
				-time.Hour:  30 * time.Second, // the database's clock is ahead
				time.Second: 30 * time.Second, 8 * time.Minute: 8 * time.Minute, 5 * time.Hour: time.Hour,
			} {
				p.calls = ""
				outcome := lastAttempt(sender, tied)
				require.Equal(t, policy.StatusPending, outcome.Status)
				require.Equal(t, wait, outcome.Delay)
				require.Equal(t, "a", p.calls)
			}
		}
		p.a = noMailbox
		require.Equal(t, policy.StatusRejected, lastAttempt(p, time.Minute).Status)
	})
	withProviders(t, "not if it fails alone", func(t *testing.T, p *providers) {
		p.a = http503
		require.Equal(t, policy.StatusFailed, lastAttempt(p, time.Minute).Status)
	})
}
