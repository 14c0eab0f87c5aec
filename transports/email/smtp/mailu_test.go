package smtp_test

import (
	"context"
	"fmt"
	netmail "net/mail"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// fullAccount is a sender to a Mailu that accepts only the first copies of each email.
type fullAccount struct {
	*smtp.Sender
	t    *testing.T
	free int // how many
}

func withFullAccount(t *testing.T, test func(t *testing.T, a *fullAccount)) {
	synctest.Test(t, func(t *testing.T) {
		a := &fullAccount{t: t}
		server := &limiter{refuse: func(line string, _ int) string {
			var i int
			if _, err := fmt.Sscanf(line, "RCPT TO:<copy-%d@", &i); err == nil && i >= a.free {
				return mailuLimit
			}
			return ""
		}}
		a.Sender = server.sender(t)
		test(t, a)
	})
}

func withCopies(n int) email.Email {
	e := mail()
	for i := range n {
		e.Cc = append(e.Cc, netmail.Address{Address: fmt.Sprintf("copy-%d@example.test", i)})
	}
	return e
}

func (a *fullAccount) requireSent(copies int) {
	a.t.Helper()
	_, err := a.Send(a.t.Context(), withCopies(copies))
	require.NoError(a.t, err)
}

func (a *fullAccount) requireWait(copies int, wait time.Duration, alone bool) {
	a.t.Helper()
	_, err := a.Send(a.t.Context(), withCopies(copies))
	require.Equal(a.t, &policy.Failure{
		Category: policy.CategoryRateLimited, Code: "450 4.2.1", Class: policy.Transient,
		RetryAfter: wait, RetryAlone: alone, Unattempted: alone,
	}, err)
}

func TestTheWaitDoublesWhileMailuStopsAnEmailAtACopy(t *testing.T) {
	withFullAccount(t, func(_ *testing.T, a *fullAccount) {
		for _, minutes := range []time.Duration{5, 10, 20, 40, 80, 160, 320, 640, 1280, 1440, 1440} {
			a.requireSent(0) // an email without copies does not show that a larger one fits
			a.requireWait(10, minutes*time.Minute, minutes > 60)
			a.requireWait(10, minutes*time.Minute, minutes > 60) // it was in flight at the same time
			time.Sleep(minutes * time.Minute)
		}
		a.requireWait(1, 5*time.Minute, false)

		a.free = 10
		a.requireSent(10)
		a.free = 0
		a.requireWait(10, 5*time.Minute, false)
	})
}

func TestOtherEmailsDoNotLengthenAWaitAtMailusLimit(t *testing.T) {
	withFullAccount(t, func(_ *testing.T, a *fullAccount) {
		a.requireWait(20, time.Hour, false)
		time.Sleep(time.Hour)
		for range 5 {
			a.requireWait(20, 2*time.Hour, true)
			time.Sleep(20 * time.Minute)
		}
	})
}

func TestANewSenderEstimatesTheWaitAtMailusLimit(t *testing.T) {
	withFullAccount(t, func(_ *testing.T, a *fullAccount) {
		a.requireWait(1, 10*time.Minute, false)
		a.requireWait(10, 55*time.Minute, false)
		a.requireWait(40, time.Hour, false)
		a.free = 9
		a.requireWait(11, 6*time.Minute, false)
	})
}

func TestMailusLimitKeepsNoEmailFromTheOtherSenderOfAFallback(t *testing.T) {
	withFullAccount(t, func(t *testing.T, a *fullAccount) {
		working := email.SenderFunc(func(context.Context, email.Email) (string, error) { return "other", nil })
		down := email.SenderFunc(func(context.Context, email.Email) (string, error) {
			return "", &policy.Failure{Category: policy.CategoryNetwork}
		})
		wrapped := email.SenderFunc(func(ctx context.Context, e email.Email) (string, error) { return a.Send(ctx, e) })
		asFirst, asSecond := email.Fallback(wrapped, working), email.Fallback(down, wrapped)
		for range 5 {
			id, err := asFirst.Send(t.Context(), withCopies(10))
			require.NoError(t, err)
			require.Equal(t, "other", id)

			_, err = asSecond.Send(t.Context(), withCopies(10))
			require.Equal(t, policy.Failure{Category: policy.CategoryNetwork}, policy.FailureOf(err))
			time.Sleep(2 * time.Hour)
		}
	})
}
