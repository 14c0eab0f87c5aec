package enqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Two calls of EnqueueAll with the same keys in opposite orders never deadlock. Each locks the keys
// in one order, whatever the order of its messages, also across the statements of a long call.
func TestCallsWithTheSameKeysNeverDeadlock(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ pairs, keys int }{{50, 100}, {4, 2500}} {
		t.Run(fmt.Sprint(tt.keys, " keys"), func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			deadlocks := 0
			for pair := range tt.pairs {
				forward := tenantsMessages(fmt.Sprint("pair-", pair), tt.keys)
				backward := slices.Clone(forward)
				slices.Reverse(backward)
				for _, err := range enqueueAtOnce(r, forward, backward) {
					if rig.SQLState(err) == "40P01" {
						deadlocks++
					} else {
						require.NoError(t, err)
					}
				}
			}
			require.Zero(t, deadlocks, "in %d pairs", tt.pairs)
			require.Equal(t, tt.pairs*tt.keys, r.Count("true"), "each key is one message")
		})
	}
}

// tenantsMessages are messages of several tenants. Their keys are in no order, and some have no
// key.
func tenantsMessages(prefix string, keys int) []outbox.Message {
	messages := make([]outbox.Message, keys)
	for i := range messages {
		messages[i] = outbox.Message{
			Topic: rig.Orders, TenantID: fmt.Sprint("tenant-", i%3),
			IdempotencyKey: fmt.Sprint(prefix, "-", i*7919%keys),
		}
	}
	return messages
}

// enqueueAtOnce lets transactions enqueue at the same time and returns their errors.
func enqueueAtOnce(r *rig.Rig, calls ...[]outbox.Message) []error {
	errs := make([]error, len(calls))
	start := make(chan struct{})
	var all sync.WaitGroup
	for i, messages := range calls {
		all.Go(func() {
			<-start
			errs[i] = r.DB.Transaction(func(tx *gorm.DB) error {
				receipts, err := outbox.EnqueueAll(tx, messages)
				if err == nil && len(receipts) != len(messages) {
					err = errors.New("receipts are missing")
				}
				return err
			})
		})
	}
	close(start)
	all.Wait()
	return errs
}

// The same holds where a part of the keys is free, a part belongs to cancelled records, and a part
// to pending ones.
func TestCallsThatTakeOverTheSameKeysNeverDeadlock(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	for pair := range 30 {
		forward := tenantsMessages(fmt.Sprint("pair-", pair), 60)
		backward := slices.Clone(forward)
		slices.Reverse(backward)
		lapsed := cancelEveryThird(r, forward)
		for _, err := range enqueueAtOnce(r, forward, backward) {
			require.NoError(t, err, "pair %d", pair)
		}
		require.Equal(t, lapsed, r.Count("replaces > 0"))
		require.Equal(t, len(forward), r.Count("status = 'pending'"), "each key is one message")
		r.Exec("TRUNCATE outbox")
	}
}

// cancelEveryThird enqueues two thirds of the messages, cancels half of these, and returns how many
// that were.
func cancelEveryThird(r *rig.Rig, messages []outbox.Message) (n int) {
	r.Helper()
	require.NoError(r, r.DB.Transaction(func(tx *gorm.DB) error {
		for i, m := range messages {
			if i%3 == 2 {
				continue
			}
			receipt, err := outbox.Enqueue(tx, m)
			require.NoError(r, err)
			if i%3 == 0 {
				cancelled, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{receipt.ID}})
				require.NoError(r, err)
				n += int(cancelled)
			}
		}
		return nil
	}))
	return n
}

// A call of several statements takes keys over after the last of them. Here a short call has
// inserted a key that the long one inserts in its second statement, and then needs the key of a
// cancelled record that the long one has met in its first.
func TestALongCallTakesKeysOverLast(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	keyed := func(key string, i int) outbox.Message {
		return outbox.Message{Topic: rig.Orders, IdempotencyKey: fmt.Sprintf("%s-%04d", key, i)}
	}
	short := []outbox.Message{keyed("a", 0), keyed("y", 0), keyed("z", 0)}
	long := []outbox.Message{keyed("a", 0)}
	for i := range 1000 { // more than one statement takes
		long = append(long, keyed("b", i))
	}
	long = append(long, keyed("y", 0))
	cancelEveryThird(r, short[:1])
	holder := r.DB.Begin()
	_, err := outbox.Enqueue(holder, keyed("z", 0))
	require.NoError(t, err)

	errs := make(chan error, 2)
	for i, messages := range [][]outbox.Message{short, long} {
		go func() { errs <- enqueueAtOnce(r, messages)[0] }()
		r.Await("the call waits", func() bool {
			return rig.Scalar[int](t, r.DB, `SELECT count(*) FROM pg_stat_activity
				WHERE datname = current_database() AND wait_event_type = 'Lock'`) == i+1
		})
	}
	require.NoError(t, holder.Commit().Error)
	require.NoError(t, rig.Wait(r, "the first to end", errs))
	require.NoError(t, rig.Wait(r, "the other", errs))
	require.Equal(t, 1+1000+2, r.Count("status = 'pending'"))
}

// A purge would lock the records of the keys in the order of their ids.
func TestAPurgeDoesNotWaitForACallThatTakesKeysOver(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	messages := tenantsMessages("key", 2)
	rig.Enqueue(t, r.DB, messages...)
	require.NoError(t, r.DB.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{All: true})
		return err
	}))
	tx := rig.Begin(t, r.DB)
	takeOver := func(m outbox.Message) {
		receipt, err := outbox.Enqueue(tx, m)
		require.NoError(t, err)
		require.True(t, receipt.New)
	}
	takeOver(messages[1])
	rest := sync.OnceFunc(func() { // the second record is locked, and the first is gone
		takeOver(messages[0])
		require.NoError(t, tx.Commit().Error)
	})
	ctx, cancel := context.WithTimeout(t.Context(), rig.Patience)
	defer cancel()
	purged, err := outbox.Purge(r.DB.WithContext(ctx), outbox.PurgeOptions{
		Before: time.Now().Add(time.Hour), Progress: func(int64) { rest() }, Filter: outbox.Filter{All: true},
	})
	require.NoError(t, err)
	require.EqualValues(t, 2, purged)
	require.Equal(t, 2, r.Count("status = 'pending'"))
}
