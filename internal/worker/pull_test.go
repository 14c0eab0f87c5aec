package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// pulledStore always has a due record. Each claim takes 10 milliseconds.
type pulledStore struct {
	Store
	closed   policy.Status
	recorded []store.Outcome
}

func (s *pulledStore) TopicsWithWork(
	_ context.Context, topics []string,
) (map[string]store.Work, []store.Lane, error) {
	return map[string]store.Work{topics[0]: {Due: true}}, nil, nil
}

func (s *pulledStore) Claim(ctx context.Context, _ store.ClaimRequest) ([]*store.Claim, error) {
	time.Sleep(10 * time.Millisecond)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return []*store.Claim{{ID: 7, Token: "fence", Closed: s.closed}}, nil
}

func (s *pulledStore) Record(ctx context.Context, all []store.Outcome, _ bool) ([]int64, error) {
	if ctx.Err() == nil {
		s.recorded = append(s.recorded, all...)
	}
	return nil, ctx.Err()
}

var pullOfOne = store.ClaimRequest{Topic: "printer", Limit: 1, Bytes: 100}

func TestPullReleasesTheMessagesOfACallerThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		s := &pulledStore{}
		claims, err := NewPuller(false).Claim(ctx, s, pullOfOne)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Empty(t, claims)
		release := store.Outcome{ID: 7, Token: "fence", Status: policy.StatusPending, Refund: 1}
		require.Equal(t, []store.Outcome{release}, s.recorded)
	})
}

func TestPullReturnsWhatItHasBeforeADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 95*time.Millisecond)
		defer cancel()
		r := store.ClaimRequest{Topic: "printer", Limit: 100, Bytes: 100}
		claims, err := NewPuller(false).Claim(ctx, &pulledStore{}, r)
		require.NoError(t, err)
		require.Len(t, claims, 5)
	})
}

func TestPullEndsAmongEndlessExpiredMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		s := &pulledStore{closed: policy.StatusExpired}
		claims, err := NewPuller(false).Claim(t.Context(), s, pullOfOne)
		require.NoError(t, err)
		require.Empty(t, claims)
		require.Equal(t, 5*time.Second, time.Since(began))
	})
}

// Tokens are handed to other processes, which may run a later release.
func TestTicketOfAnEarlierRelease(t *testing.T) {
	const text = "eyJpZCI6NywiYmFja29mZiI6eyJCYXNlIjoxMDAwMDAwMDAwLCJNYXgiOjM2MDAwMDAwMD" +
		"AwMDAsIkZhY3RvciI6MywiSml0dGVyIjowLjV9LCJibG9ja3MiOnRydWUsImF0X21vc3Qi" +
		"OnRydWV9.aXJj5-ZHTndmh-CTDsX2nQ"
	ticket, ok := ParseTicket(text)
	require.True(t, ok)
	require.True(t, ticket.signedWith("fence"))
	require.False(t, ticket.signedWith("another fence"))
	backoff := policy.Backoff{Base: time.Second, Max: time.Hour, Factor: 3, Jitter: 0.5}
	require.Equal(t, Ticket{7, backoff, true, true, text}, ticket)
}

// largeStore always has two due records, of which only the first fits into the limit on bytes.
type largeStore struct{ pulledStore }

func (s *largeStore) Claim(context.Context, store.ClaimRequest) ([]*store.Claim, error) {
	return []*store.Claim{{ID: 1, Size: 60}, {ID: 2, Size: 60, Unread: true}}, nil
}

func TestPullReleasesWhatExceedsItsBytes(t *testing.T) {
	s := &largeStore{}
	r := store.ClaimRequest{Topic: "printer", Limit: 10, Bytes: 100}
	claims, err := NewPuller(false).Claim(t.Context(), s, r)
	require.NoError(t, err)
	require.Equal(t, []*store.Claim{{ID: 1, Size: 60}}, claims)
	require.Equal(t, []store.Outcome{{ID: 2, Status: policy.StatusPending, Refund: 1}}, s.recorded)
}
