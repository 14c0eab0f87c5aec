package smtp_test

import (
	"context"
	"fmt"
	netmail "net/mail"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// fullAccount is a sender to a Mailu that refuses every Cc, until free is set.
type fullAccount struct {
	*smtp.Sender
	t    *testing.T
	free bool
}

func withFullAccount(t *testing.T, test func(t *testing.T, a *fullAccount)) {
	synctest.Test(t, func(t *testing.T) {
		a := &fullAccount{t: t}
		server := &limiter{refuse: func(line string, _ int) string {
			if !a.free && strings.HasPrefix(line, "RCPT TO:<copy") {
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

		a.free = true
		a.requireSent(10)
		a.free = false
		a.requireWait(10, 5*time.Minute, false)
	})
}

func TestANewSenderWaitsForEachRecipientAtMailusLimit(t *testing.T) {
	withFullAccount(t, func(_ *testing.T, a *fullAccount) {
		a.requireWait(1, 20*time.Minute, false)
		a.requireWait(5, time.Hour, false)
		a.requireWait(10, 110*time.Minute, true)
	})
}

func TestAFallbackSendsAnEmailThatMailuStopsAtACopy(t *testing.T) {
	withFullAccount(t, func(t *testing.T, a *fullAccount) {
		second := email.SenderFunc(func(context.Context, email.Email) (string, error) { return "second", nil })
		id, err := email.Fallback(a.Sender, second).Send(t.Context(), withCopies(10))
		require.NoError(t, err)
		require.Equal(t, "second", id)
	})
}
