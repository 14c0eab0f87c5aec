package contract

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func checkCancelCountsClaimed(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := ids(enqueue(t, db, mails(2)...))
	claimed := pull(t, db, 1)[0]
	cancelSome(t, db, outbox.Filter{IDs: all}, 2)
	first := record(t, db, claimed.ID).CancelledAt
	cancelSome(t, db, outbox.Filter{IDs: all}, 0)
	require.NoError(t, outbox.Complete(db, claimed.Token, ""))

	for _, r := range records(t, db) {
		require.NotNil(t, r.CancelledAt, r.Status)
		require.False(t, r.CancelledAt.Before(r.CreatedAt))
		require.Nil(t, r.ExpiresAt)
		require.Nil(t, r.ReplacedAt)
	}
	sent := must(outbox.Get(db, claimed.ID, outbox.GetOptions{}))(t)
	require.Equal(t, outbox.StatusSent, sent.Status)
	require.WithinDuration(t, *first, *sent.CancelledAt, 0)
	require.Contains(t, string(must(json.Marshal(sent))(t)), `"cancelled_at":"`)
	require.Contains(t, must(outbox.Explain(db, sent.ID))(t),
		"it was cancelled at "+first.UTC().Format(time.RFC3339)+", too late")
}

// whenMarked waits until all records have a CancelledAt.
func whenMarked(t *testing.T, db *gorm.DB) {
	t.Helper()
	require.Eventually(t, func() bool {
		for _, r := range records(t, db) {
			if r.CancelledAt == nil {
				return false
			}
		}
		return true
	}, time.Minute, 10*time.Millisecond)
}

// cancelAllMeanwhile starts calls of CancelAll. The result waits for them, and adds their counts.
func cancelAllMeanwhile(t *testing.T, db *gorm.DB, calls int) (total func() int64) {
	var sum atomic.Int64
	var running sync.WaitGroup
	for range calls {
		running.Go(func() {
			n, err := outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{All: true}})
			assert.NoError(t, err)
			sum.Add(n)
		})
	}
	t.Cleanup(running.Wait)
	return func() int64 {
		running.Wait()
		return sum.Load()
	}
}

func checkCancelAllRace(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(60)...)
	claimed := pull(t, db, 20)
	total := cancelAllMeanwhile(t, db, 3)
	whenMarked(t, db)
	for _, m := range claimed {
		require.Equal(t, outbox.StatusCancelled, must(outbox.Fail(db, m.Token, errRetry))(t))
	}
	require.EqualValues(t, 60, total())
}

func checkCancelAllSeesSent(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(4)...)
	claimed := pull(t, db, 3)
	total := cancelAllMeanwhile(t, db, 1)
	whenMarked(t, db)
	abandoned := record(t, db, claimed[2].ID)
	require.NoError(t, outbox.Complete(db, claimed[0].Token, ""))
	must(outbox.Fail(db, claimed[1].Token, errRetry))(t)
	change(t, db, leaseOver, abandoned.ID)
	require.EqualValues(t, 3, total())

	ended := record(t, db, abandoned.ID)
	requireSound(t, ended)
	require.WithinDuration(t, *abandoned.CancelledAt, *ended.CancelledAt, 0)
}

// checkCancelInLimit cancels the messages when all their attempts have begun. The first one has a
// slot at once, and the next slot is further away than a worker trusts what it has seen.
func checkCancelInLimit(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := ids(enqueue(t, db, mails(12)...))
	rec := outboxtest.NewRecorder()
	limited := limit(t, rec, 0.5)
	var begun atomic.Int32
	cancelled := make(chan struct{})
	send := func(ctx context.Context, d outbox.Delivery) (string, error) {
		if int(begun.Add(1)) == len(all) {
			assert.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.Cancel(tx, outbox.Filter{IDs: all})
				return err
			}))
			close(cancelled)
		}
		select {
		case <-cancelled:
		case <-ctx.Done():
		}
		return limited.Send(ctx, d)
	}
	cfg := configure(outbox.TransportFunc(send))
	cfg.Concurrency, cfg.Timeout, cfg.Lease = len(all), time.Minute, 5*time.Minute
	requireSummary(t, outbox.Summary{Claimed: 12, Sent: 1, Cancelled: 11}, once(t, db, cfg))
	require.Len(t, rec.Deliveries(), 1)
}
