package operator

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// enqueueOnKeys enqueues n emails that take turns on ten ordering keys.
func enqueueOnKeys(r *rig.Rig, n int) []outbox.Receipt {
	messages := slices.Repeat([]outbox.Message{rig.Mail("event")}, n)
	for i := range messages {
		messages[i].OrderingKey = strconv.Itoa(i % 10)
	}
	return rig.Enqueue(r, r.DB, messages...)
}

// behindAGap counts the pending records that follow a cancelled one with the same ordering key.
func behindAGap(r *rig.Rig) int {
	return rig.Scalar[int](r, r.DB, `SELECT count(*) FROM outbox AS o JOIN (
		SELECT ordering_key, min(id) AS id FROM outbox WHERE status = 'cancelled' GROUP BY ordering_key
	) AS gap ON o.ordering_key = gap.ordering_key AND o.id > gap.id WHERE o.status = 'pending'`)
}

func TestCancelAllStartsWithTheNewestDueMessages(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		r := &rig.Rig{TB: t, DB: db}
		due := r.Enqueue(1100, rig.Mail("due"))
		r.Enqueue(10, outbox.Message{Topic: "email", Delay: time.Hour})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		n, err := cancelAll(outbox.Filter{Topic: "email"})(db.WithContext(ctx), func(int64) { stop() })
		require.ErrorIs(t, err, context.Canceled)
		require.EqualValues(t, 1000, n)
		require.Equal(t, 1000, r.Count("status = 'cancelled' AND type = 'due' AND id >= ?", due[100].ID))
	})
}

func TestCancelAllRestsOnlyBrieflyBetweenChunks(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		r.Enqueue(1001, rig.Mail("due"))
		slow := func(int64) { rig.Pass(time.Second) } // a rest depends on how long its chunk took
		began := time.Now()
		_, err := cancelAll(outbox.Filter{Topic: "email"})(r.DB, slow)
		require.NoError(t, err)
		require.Equal(t, 2*time.Second+20*time.Millisecond, time.Since(began))
	})
}

func TestCancelAllCancelsAKeyFromItsEnd(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		r := &rig.Rig{TB: t, DB: db}
		// As after a failed attempt, the head of one key is due later than its successors.
		r.Enqueue(1, outbox.Message{Topic: "email", OrderingKey: "0", Delay: time.Hour})
		enqueueOnKeys(r, 1100)
		r.Enqueue(1, outbox.Message{Topic: "email", OrderingKey: "1", Delay: time.Hour})
		n, err := cancelAll(outbox.Filter{Topic: "email"})(db, func(int64) {
			require.Zero(t, behindAGap(r))
		})
		require.NoError(t, err)
		require.EqualValues(t, 1102, n)
	})
}

func TestCancelAllKeepsItsOrderWhenItReturnsToRecords(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	enqueueOnKeys(r, 1200)
	tx := rig.Begin(t, r.DB)
	rig.Exec(t, tx, "SELECT id FROM outbox WHERE id <= 1100 FOR UPDATE")
	chunks := 0
	n, err := cancelAll(outbox.Filter{Topic: "email"})(r.DB, func(int64) {
		if chunks++; chunks == 2 { // the end of the first pass
			require.NoError(t, tx.Rollback().Error)
		}
		require.Zero(t, behindAGap(r))
	})
	require.NoError(t, err)
	require.EqualValues(t, 1200, n)
}

func TestTheLimitOfCancelAllTakesTheEarliestMessages(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		r := &rig.Rig{TB: t, DB: db}
		keyed := enqueueOnKeys(r, 10)
		plain := r.Enqueue(1010, rig.Mail("plain"))
		cancel := func(limit int) {
			n, err := cancelAll(outbox.Filter{Topic: "email", Limit: limit})(db, nil)
			require.NoError(t, err)
			require.EqualValues(t, limit, n)
		}
		// Whole chunks come from the messages without a key, and the last one from both kinds.
		cancel(1003)
		require.Equal(t, 3, r.Count("status = 'cancelled' AND id < ?", keyed[3].ID))
		require.Equal(t, 1003, r.Count("status = 'cancelled' AND id < ?", plain[1000].ID))
		cancel(2)
		require.Equal(t, 5, r.Count("status = 'cancelled' AND id < ?", keyed[5].ID))
	})
}

func TestTheLimitOfCancelAllReplacesLockedMessages(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(5, rig.Mail("due"))
	rig.Exec(t, rig.Begin(t, r.DB), "SELECT id FROM outbox WHERE id = 1 FOR UPDATE")
	n, err := cancelAll(outbox.Filter{Topic: "email", Limit: 2})(r.DB, nil)
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
	require.Equal(t, 2, r.Count("status = 'cancelled' AND id IN (2, 3)"))
}

func TestCancelAllFinishesOneTopicBeforeTheNext(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	rig.Enqueue(t, r.DB, slices.Repeat([]outbox.Message{{Topic: "email"}, {Topic: "sms"}}, 600)...)
	n, err := cancelAll(outbox.Filter{All: true})(r.DB, func(int64) {
		require.Zero(t, r.Count("status = 'pending' AND topic = 'email'"))
	})
	require.NoError(t, err)
	require.EqualValues(t, 1200, n)
}
