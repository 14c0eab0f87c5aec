package contract

import (
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var lapsedKeyChecks = []check{
	{"a cancelled record gives its key up", checkKeyOfCancelled},
	{"an expired record gives its key up", checkKeyOfExpired},
	{"a record that can still be sent keeps its key", checkKeysKept},
	{"cancel and enqueue in one transaction", checkCancelThenEnqueue},
	{"in a batch with others", checkLapsedInBatch},
	{"a rollback gives the key back", checkLapsedRollback},
	{"races", checkLapsedRace},
	{"the new message is no repeat to a provider", checkLapsedProviderKey},
}

// cancel cancels messages in its own transaction.
func cancel(t *testing.T, db *gorm.DB, ids ...int64) {
	t.Helper()
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		n, err := outbox.Cancel(tx, outbox.Filter{IDs: ids})
		require.EqualValues(t, len(ids), n)
		return err
	}))
}

// requireReplaced requires that a new message took over the key of a cancelled or expired record.
func requireReplaced(t *testing.T, db *gorm.DB, old int64, status outbox.Status, by outbox.Receipt) {
	t.Helper()
	lapsed, r := record(t, db, old), record(t, db, by.ID)
	require.Equal(t, status, lapsed.Status)
	require.Nil(t, lapsed.IdempotencyKey)
	require.Equal(t, receiptOf(r, true), by)
	require.Equal(t, outbox.StatusPending, r.Status)
	require.Equal(t, "k", text(r.IdempotencyKey))
	require.Equal(t, &old, r.Replaces)
}

func checkKeyOfCancelled(t *testing.T, db *gorm.DB) {
	install(t, db)
	old := enqueue(t, db, keyed("k", "first"))[0]
	require.Nil(t, record(t, db, old.ID).Replaces)
	cancel(t, db, old.ID)
	require.Equal(t, "k", text(record(t, db, old.ID).IdempotencyKey), "kept until it is reused")

	second := enqueue(t, db, keyed("k", "second"))[0]
	requireReplaced(t, db, old.ID, outbox.StatusCancelled, second)
	require.Equal(t, repeat(second), enqueue(t, db, keyed("k", "third"))[0])
	cancel(t, db, second.ID)
	requireReplaced(t, db, second.ID, outbox.StatusCancelled, enqueue(t, db, keyed("k", "fourth"))[0])

	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	require.Equal(t, []string{"fourth"}, kinds(rec.Deliveries()))
}

// checkKeyOfExpired also covers a message past its ExpiresAt that no worker has marked as expired.
func checkKeyOfExpired(t *testing.T, db *gorm.DB) {
	for _, closed := range []bool{true, false} {
		if closed {
			install(t, db)
		}
		code := keyed("k", "code")
		code.ExpiresAt = time.Now().Add(time.Hour)
		old := enqueue(t, db, code)[0]
		require.Equal(t, repeat(old), enqueue(t, db, code)[0])
		change(t, db, values{"expires_at": longAgo}, old.ID)
		status := outbox.StatusPending
		if closed {
			status = outbox.StatusExpired
			requireSummary(t, outbox.Summary{Claimed: 1, Expired: 1}, once(t, db, configure(outboxtest.NewRecorder())))
		}
		again := enqueue(t, db, code)[0]
		requireReplaced(t, db, old.ID, status, again)

		want := outbox.Summary{Claimed: 1, Sent: 1}
		if !closed {
			want = outbox.Summary{Claimed: 2, Sent: 1, Expired: 1}
		}
		requireSummary(t, want, once(t, db, configure(outboxtest.NewRecorder())))
		require.Equal(t, outbox.StatusExpired, record(t, db, old.ID).Status)
		require.Equal(t, outbox.StatusSent, enqueue(t, db, code)[0].Status)
		change(t, db, values{"idempotency_key": nil}, again.ID)
	}
}

func checkKeysKept(t *testing.T, db *gorm.DB) {
	install(t, db)
	for name, v := range map[string]values{
		"pending":    {"expires_at": time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)},
		"processing": {"expires_at": longAgo}, // the worker may have sent it
		"sent":       {"sent_at": longAgo, "expires_at": longAgo},
		"rejected":   {"dead_at": longAgo},
		"failed":     {"dead_at": longAgo},
	} {
		first := enqueue(t, db, keyed(name, "first"))[0]
		v["status"] = name
		change(t, db, v, first.ID)
		again := enqueue(t, db, keyed(name, "again"))[0]
		require.Equal(t, receiptOf(record(t, db, first.ID), false), again)
		require.EqualValues(t, name, again.Status)
	}
	outboxtest.RequireNotEnqueued(t, db, outboxtest.Match{Type: "again"})
}

func checkCancelThenEnqueue(t *testing.T, db *gorm.DB) {
	install(t, db)
	old := enqueue(t, db, keyed("k", "paid"))[0]
	var last outbox.Receipt
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		for range 2 { // the second time, the message is from this transaction
			n, err := outbox.Cancel(tx, outbox.Filter{IdempotencyKey: "k"})
			require.NoError(t, err)
			require.EqualValues(t, 1, n)
			last = enqueueIn(t, tx, keyed("k", "bounced"))
			require.True(t, last.New)
		}
		return nil
	}))
	all := records(t, db)
	require.Len(t, all, 3)
	require.Equal(t, &old.ID, all[1].Replaces)
	requireReplaced(t, db, all[1].ID, outbox.StatusCancelled, last)
}

// checkLapsedInBatch enqueues a batch with keys of cancelled messages, free keys, a taken key and a
// message without a key. The batch is not ordered by key.
func checkLapsedInBatch(t *testing.T, db *gorm.DB) {
	install(t, db)
	old := enqueue(t, db, keyed("d", "old"), keyed("a", "old"), keyed("c", "old"))
	cancel(t, db, old[0].ID, old[1].ID)
	rs := enqueue(t, db, keyed("e", "free"), keyed("d", "again"), keyed("c", "held"), mail("bare"), keyed("b", "free"),
		keyed("a", "again"), keyed("d", "repeated"))
	for i, r := range rs {
		require.Equal(t, i != 2 && i != 6, r.New, "message %d", i)
		require.Equal(t, outbox.StatusPending, r.Status)
	}
	require.Equal(t, repeat(old[2]), rs[2])
	require.Equal(t, repeat(rs[1]), rs[6])
	require.Less(t, rs[0].ID, rs[3].ID)
	require.Less(t, rs[3].ID, rs[4].ID, "ids follow the order of the call")
	for i, replaced := range map[int]int64{1: old[0].ID, 5: old[1].ID} {
		require.Equal(t, &replaced, record(t, db, rs[i].ID).Replaces)
		require.Greater(t, rs[i].ID, rs[4].ID, "inserted after the others")
	}
	for i, again := range enqueue(t, db, keyed("a", ""), keyed("b", ""), keyed("d", ""), keyed("e", "")) {
		require.Equal(t, repeat(rs[[]int{5, 4, 1, 0}[i]]), again)
	}
	require.Len(t, records(t, db), 3+5)
}

func checkLapsedRollback(t *testing.T, db *gorm.DB) {
	install(t, db)
	old := enqueue(t, db, keyed("k", "first"))[0]
	cancel(t, db, old.ID)
	before := records(t, db)
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
		require.True(t, enqueueIn(t, tx, keyed("k", "undone")).New)
		return errTest
	}), errTest)
	require.Equal(t, before, records(t, db))
	requireReplaced(t, db, old.ID, outbox.StatusCancelled, enqueue(t, db, keyed("k", "second"))[0])
}

func checkLapsedRace(t *testing.T, db *gorm.DB) {
	install(t, db)
	const n = 20
	old := enqueue(t, db, keyed("k", "first"))[0]
	cancel(t, db, old.ID)
	receipts, errs := make([]outbox.Receipt, n), make([]error, n)
	var all sync.WaitGroup
	start := make(chan struct{})
	for i := range n {
		all.Add(1)
		go func() {
			defer all.Done()
			<-start
			errs[i] = db.Transaction(func(tx *gorm.DB) (err error) {
				receipts[i], err = outbox.Enqueue(tx, keyed("k", "second"))
				return err
			})
		}()
	}
	close(start)
	all.Wait()
	winner := records(t, db)[1]
	fresh := 0
	for i, r := range receipts {
		require.NoError(t, errs[i])
		if r.New {
			fresh++
		}
		require.Equal(t, receiptOf(winner, r.New), r)
	}
	require.Equal(t, 1, fresh)
	require.Len(t, records(t, db), 2)
	requireReplaced(t, db, old.ID, outbox.StatusCancelled, receiptOf(winner, true))
}

// checkLapsedProviderKey attempts the first message, so the provider may know its key.
func checkLapsedProviderKey(t *testing.T, db *gorm.DB) {
	install(t, db)
	old := enqueue(t, db, keyed("k", "first"))[0]
	rec := outboxtest.NewRecorder(outboxtest.Fail(errTest), outboxtest.Fail(errTest))
	once(t, db, configure(rec))
	cancel(t, db, old.ID)
	again := enqueue(t, db, keyed("k", "second"))[0]
	once(t, db, configure(rec))
	change(t, db, dueNow, again.ID)
	once(t, db, configure(rec))
	got := rec.Deliveries()
	require.Equal(t, []string{"first", "second", "second"}, kinds(got))
	require.Equal(t, old.MessageID, got[0].ProviderKey)
	require.Equal(t, again.MessageID, got[1].ProviderKey)
	require.Equal(t, got[1].ProviderKey, got[2].ProviderKey, "the same on every attempt")
}
