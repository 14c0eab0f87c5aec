package email_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// answering counts its calls and returns err.
func answering(id string, err error, calls *int) email.Sender {
	return email.SenderFunc(func(context.Context, email.Email) (string, error) {
		*calls++
		if err != nil {
			return "", err
		}
		return id, nil
	})
}

func transient(change func(*policy.Failure)) error {
	f := &policy.Failure{Category: policy.CategoryNetwork, Code: "connect"}
	if change != nil {
		change(f)
	}
	return f
}

func TestFallback(t *testing.T) {
	down := transient(nil)
	for name, c := range map[string]struct {
		err    error
		second bool
	}{
		"accepted":         {nil, false},
		"down":             {down, true},
		"refused to dial":  {&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, true},
		"wrong password":   {transient(func(f *policy.Failure) { f.Category = policy.CategoryCredentials }), true},
		"quota":            {transient(func(f *policy.Failure) { f.RetryAfter = time.Hour }), true},
		"lost answer":      {transient(func(f *policy.Failure) { f.OutcomeUnknown = true }), false},
		"reset":            {&net.OpError{Op: "read", Err: syscall.ECONNRESET}, false},
		"failed read":      {&net.OpError{Op: "read", Err: syscall.EHOSTUNREACH}, false},
		"down twice":       {errors.Join(down, down), true},
		"down, then reset": {errors.Join(syscall.ECONNREFUSED, syscall.ECONNRESET), false},
		"says nothing":     {errors.New("failed"), false},
		"greylisted":       {transient(func(f *policy.Failure) { f.RetryAlone = true }), false},
		"too many at once": {transient(func(f *policy.Failure) { f.Unattempted = true }), false},
		"no such mailbox":  {&policy.Failure{Category: policy.CategoryNumber}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var firsts, seconds int
			sender := email.Fallback(answering("first", c.err, &firsts), answering("second", nil, &seconds))
			id, err := sender.Send(context.Background(), email.Email{})
			require.Equal(t, 1, firsts)
			if c.second {
				require.NoError(t, err)
				require.Equal(t, "second", id)
				require.Equal(t, 1, seconds)
			} else {
				require.Equal(t, c.err, err)
				require.Zero(t, seconds)
			}

			_, err = sender.Send(context.Background(), email.Email{UnknownSince: time.Now()})
			require.Equal(t, c.err, err, "an earlier answer was lost")
			require.LessOrEqual(t, seconds, 1)

			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			_, err = sender.Send(ctx, email.Email{})
			require.Equal(t, c.err, err, "the attempt has ended")
			require.LessOrEqual(t, seconds, 1)
		})
	}
}

func TestFallbackWhenBothFail(t *testing.T) {
	down, quota := transient(nil), transient(func(f *policy.Failure) { f.RetryAfter = time.Hour })
	lost := transient(func(f *policy.Failure) { f.OutcomeUnknown = true })
	rejected := &policy.Failure{Category: policy.CategoryNumber}
	for _, c := range []struct{ first, second, want error }{
		{down, quota, down}, {quota, down, down}, {quota, lost, lost}, {down, lost, lost}, {down, rejected, rejected},
	} {
		var calls int
		sender := email.Fallback(answering("", c.first, &calls), answering("", c.second, &calls))
		_, err := sender.Send(context.Background(), email.Email{})
		require.Same(t, c.want, err)
		require.Equal(t, 2, calls)
	}
}

func TestFallbackNeedsTwo(t *testing.T) {
	var calls int
	one := answering("", nil, &calls)
	require.Nil(t, email.Fallback(nil, one))
	require.Nil(t, email.Fallback(one, email.SenderFunc(nil)))
}

func TestFallbackWaitsForABriefLimit(t *testing.T) {
	for wait, want := range map[time.Duration]string{time.Second: "", time.Hour: "second"} {
		first := email.SenderFunc(func(context.Context, email.Email) (string, error) {
			return "", &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: wait}
		})
		second := email.SenderFunc(func(context.Context, email.Email) (string, error) { return "second", nil })
		id, _ := email.Fallback(first, second).Send(t.Context(), email.Email{})
		require.Equal(t, want, id)
	}
}

func TestPrintingAFallbackRevealsNoSecret(t *testing.T) {
	own := struct {
		email.Sender
		key string
	}{key: "secret-0815"}
	require.NotContains(t, fmt.Sprintf("%+v", email.Fallback(own, own)), own.key)
}
