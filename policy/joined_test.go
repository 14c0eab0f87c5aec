package policy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"syscall"
	"testing"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func posted(op string, err error) error {
	return &url.Error{Op: "Post", Err: &net.OpError{Op: op, Err: err}}
}

func atMostOnce(err error) policy.Outcome {
	return policy.SettleAtMostOnce(err, 1, 8, policy.Backoff{}, 0)
}

var (
	outage       = &policy.Failure{Category: policy.CategoryNetwork, Code: "503"}
	responseLost = policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true}

	knownOutcomes = map[string]error{
		"a failure":                  outage,
		"a failure around a reset":   policy.Failure{Err: posted("read", syscall.ECONNRESET)},
		"a failure around a join":    policy.Failure{Err: errors.Join(outage, responseLost)},
		"an unattempted failure":     policy.Failure{Unattempted: true},
		"a refused connection":       posted("dial", syscall.ECONNREFUSED),
		"a slow dial":                posted("dial", os.ErrDeadlineExceeded),
		"a dial of several hosts":    posted("dial", errors.Join(syscall.ECONNREFUSED, os.ErrDeadlineExceeded)),
		"a slow name server":         &net.DNSError{IsTimeout: true},
		"the application's sentinel": errors.New("cannot notify"),
	}
	unknownOutcomes = map[string]error{
		"a failure":     responseLost,
		"a reset":       posted("read", syscall.ECONNRESET),
		"a failed read": posted("read", syscall.EHOSTUNREACH),
		"an early end":  &url.Error{Op: "Post", Err: io.EOF},
		"a timeout":     fmt.Errorf("second: %w", context.DeadlineExceeded),
	}
)

func joinsOf(a, b error) []error {
	return []error{
		errors.Join(a, b), errors.Join(b, a), fmt.Errorf("%w, and then %w", a, b),
		fmt.Errorf("send: %w", errors.Join(errors.Join(a), errors.Join(a, wrapping{b}))),
	}
}

func TestAnUnknownOutcomeInAnyBranchCounts(t *testing.T) {
	for first, known := range knownOutcomes {
		for second, unknown := range unknownOutcomes {
			for i, err := range joinsOf(known, unknown) {
				f := policy.FailureOf(err)
				require.True(t, f.OutcomeUnknown, "%s and %s, join %d", first, second, i)
				require.Equal(t, policy.CategoryOutcomeUnknown, atMostOnce(err).Category)
				require.Equal(t, policy.CategoryOutcomeUnknown, atMostOnce(f).Category)
				require.Equal(t, policy.StatusPending, policy.Settle(err, 1, 8, policy.Backoff{}, 0).Status)
			}
		}
	}
}

func TestJoinedKnownOutcomesAreRetried(t *testing.T) {
	for first, a := range knownOutcomes {
		for second, b := range knownOutcomes {
			for i, err := range joinsOf(a, b) {
				require.False(t, policy.FailureOf(err).OutcomeUnknown, "%s and %s, join %d", first, second, i)
				require.Equal(t, policy.StatusPending, atMostOnce(errors.Join(err, outage)).Status)
			}
		}
	}
}

func TestAFailedCloseLeavesAnOutcomeKnown(t *testing.T) {
	closed := &net.OpError{Op: "close", Err: net.ErrClosed}
	require.False(t, policy.FailureOf(errors.Join(outage, closed)).OutcomeUnknown)
	require.True(t, policy.FailureOf(errors.Join(closed, outage, responseLost)).OutcomeUnknown)
}

// net/smtp returns a bare io.EOF if the server hangs up.
func TestAnEOFBesideANetworkErrorIsALostResponse(t *testing.T) {
	require.True(t, policy.FailureOf(errors.Join(outage, io.EOF)).OutcomeUnknown)
	require.True(t, policy.FailureOf(errors.Join(posted("dial", syscall.ECONNREFUSED), io.EOF)).OutcomeUnknown)
	require.False(t, policy.FailureOf(errors.Join(policy.Failure{Category: policy.CategoryPayload}, io.EOF)).OutcomeUnknown)
}

func TestOnlyAtMostOnceChangesARejectionBesideAnUnknownOutcome(t *testing.T) {
	rejection := policy.Failure{Category: policy.CategoryRejected, Code: "550"}
	err := errors.Join(rejection, responseLost)
	require.Equal(t, policy.CategoryOutcomeUnknown, atMostOnce(err).Category)
	require.Equal(t, policy.Settle(rejection, 1, 8, policy.Backoff{}, 0), policy.Settle(err, 1, 8, policy.Backoff{}, 0))

	require.Equal(t, policy.StatusRejected, atMostOnce(errors.Join(rejection, outage)).Status)
	rejection.OutcomeUnknown = true
	require.Equal(t, policy.StatusRejected, atMostOnce(rejection).Status)
}

// link is a list of errors as packages built it before errors.Join existed.
type link struct {
	error
	next error
}

func (l link) As(target any) bool { return errors.As(l.error, target) }
func (l link) Unwrap() error      { return l.next }

func TestAnUnknownFailureInAChainCounts(t *testing.T) {
	require.True(t, policy.FailureOf(link{outage, link{responseLost, nil}}).OutcomeUnknown)
	converted := link{outage, context.DeadlineExceeded}
	require.False(t, policy.FailureOf(errors.Join(converted, outage)).OutcomeUnknown, "it speaks for its cause")
}

func TestAFailureBesideAnEndlessErrorIsSettled(t *testing.T) {
	for _, other := range []error{&ring{1}, &ring{1000}, endless(0), broken{}, (*policy.Failure)(nil)} {
		require.Equal(t, policy.StatusPending, atMostOnce(errors.Join(outage, other)).Status)
	}
}

func TestWithAtMostOnceAnUnknownOutcomeOverridesUnattempted(t *testing.T) {
	both := policy.Failure{OutcomeUnknown: true, Unattempted: true}
	require.Equal(t, policy.CategoryOutcomeUnknown, atMostOnce(both).Category)
	require.True(t, policy.Settle(both, 1, 8, policy.Backoff{}, 0).Unattempted)
}
