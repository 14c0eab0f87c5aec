package contract

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var reviseChecks = []check{
	{"corrects what waits or is dead, and nothing else", checkReviseStatuses},
	{"a dead message is sent as revised after a redrive", checkReviseThenRedrive},
	{"a revised message is no repeat to a provider", checkReviseProviderKey},
	{"forgets the report about the old message", checkReviseForgetsReport},
	{"is part of the transaction", checkReviseRollback},
	{"refuses what enqueue refuses", checkReviseRefusals},
	{"races with claims", checkReviseRace},
}

// revise revises a message in its own transaction.
func revise(t *testing.T, db *gorm.DB, id int64, r outbox.Revision) (revised bool) {
	t.Helper()
	require.NoError(t, db.Transaction(func(tx *gorm.DB) (err error) {
		revised, err = outbox.Revise(tx, id, r)
		return err
	}))
	return revised
}

// to returns a revision of the recipient.
func to(address string) outbox.Revision { return outbox.Revision{Recipient: &address} }

func checkReviseStatuses(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := endings(t, db, longAgo)
	for status, id := range all {
		before := record(t, db, id)
		can := status == outbox.StatusPending || status == outbox.StatusRejected || status == outbox.StatusFailed
		require.Equal(t, can, revise(t, db, id, to("bea@example.test")), status)
		after := record(t, db, id)
		if can {
			require.NotEqual(t, before.MessageID, after.MessageID)
			require.False(t, after.UpdatedAt.Before(before.UpdatedAt))
			require.Equal(t, "bea@example.test", after.Recipient)
			before.Recipient, before.MessageID, before.UpdatedAt = after.Recipient, after.MessageID, after.UpdatedAt
			before.Replaces = &id
		}
		require.Equal(t, before, after, "no other column changes")
	}
	require.False(t, revise(t, db, 1<<40, to("bea@example.test")), "no such record")

	id := all[outbox.StatusPending]
	require.True(t, revise(t, db, id, outbox.Revision{Payload: map[string]int{"order": 7}}))
	r := record(t, db, id)
	require.JSONEq(t, `{"order": 7}`, string(r.Payload))
	require.Equal(t, "bea@example.test", r.Recipient)
	require.True(t, revise(t, db, id, outbox.Revision{Recipient: new(string), Payload: json.RawMessage("null")}))
	r = record(t, db, id)
	require.JSONEq(t, `null`, string(r.Payload))
	require.Empty(t, r.Recipient)
}

func checkReviseThenRedrive(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, keyed("k", "one"))[0].ID
	refuse := outboxtest.NewRecorder(outboxtest.Refuse("number", "550"))
	requireSummary(t, outbox.Summary{Claimed: 1, Rejected: 1}, once(t, db, configure(refuse)))
	require.Contains(t, explain(t, db, id), "outbox redrive --id")
	require.True(t, revise(t, db, id, to("bea@example.test")))
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{}, once(t, db, configure(rec)))

	n, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{id}}})
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	require.Equal(t, "bea@example.test", rec.Deliveries()[0].Recipient)
	require.Equal(t, receiptOf(record(t, db, id), false), enqueue(t, db, keyed("k", "again"))[0])
}

// checkReviseForgetsReport corrects an address that bounced after an attempt without a response.
func checkReviseForgetsReport(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, mail("one"))[0].ID
	change(t, db, values{
		"report_status": "bounced", "report_code": "550", "report_at": gorm.Expr("created_at"),
	}, id)
	require.True(t, revise(t, db, id, to("bea@example.test")))
	r := record(t, db, id)
	require.Nil(t, r.ReportStatus)
	require.Nil(t, r.ReportCode)
	require.Nil(t, r.ReportAt)
}

// checkReviseProviderKey revises a message between attempts with an unknown outcome.
func checkReviseProviderKey(t *testing.T, db *gorm.DB) {
	install(t, db)
	for _, m := range []outbox.Message{mail("without a key"), keyed("k", "with one")} {
		id := enqueue(t, db, m)[0].ID
		rec := outboxtest.NewRecorder()
		for range 3 {
			for range 2 {
				rec.Then(outboxtest.Panic("late"))
				once(t, db, configure(rec))
				change(t, db, dueNow, id)
			}
			require.True(t, revise(t, db, id, to("bea@example.test")))
		}
		keys := map[string]string{}
		for i, d := range rec.Deliveries() {
			require.Equal(t, i%2 == 0, d.UnknownSince.IsZero(), "the first attempt with a key")
			if i%2 == 1 {
				require.Equal(t, keys[d.ProviderKey], d.MessageID, "the same on every attempt")
			}
			keys[d.ProviderKey] = d.MessageID
		}
		require.Len(t, keys, 3)
		cancel(t, db, id)
	}
}

func checkReviseRollback(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, mail("one"))[0].ID
	before := record(t, db, id)
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
		revised, err := outbox.Revise(tx, id, to("bea@example.test"))
		require.NoError(t, err)
		require.True(t, revised)
		return errTest
	}), errTest)
	require.Equal(t, before, record(t, db, id))
}

func checkReviseRefusals(t *testing.T, db *gorm.DB) {
	installInShop(t, db, outbox.Plugin{MaxPayload: 100})
	id := enqueue(t, db, mail("one"))[0].ID
	before := record(t, db, id)
	_, err := outbox.Revise(db, id, to("bea@example.test"))
	require.ErrorIs(t, err, outbox.ErrNoTransaction)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		for name, r := range map[string]outbox.Revision{
			"nothing":         {},
			"NUL":             to("a\x00"),
			"long recipient":  to(strings.Repeat("a", 2001)),
			"NUL in payload":  {Payload: "a\x00"},
			"large payload":   {Payload: strings.Repeat("a", 100)},
			"no JSON":         {Payload: json.RawMessage("{")},
			"cannot marshal":  {Payload: func() {}},
			"one bad of both": {Recipient: new(string), Payload: json.RawMessage("{")},
		} {
			_, err := outbox.Revise(tx, id, r)
			require.ErrorIs(t, err, outbox.ErrInvalid, name)
			require.NotContains(t, err.Error(), "aaa", name)
		}
		_, err := outbox.Revise(tx, 0, to("bea@example.test"))
		require.ErrorIs(t, err, outbox.ErrInvalid)
		return tx.Create(&shopOrder{ID: 7}).Error // the transaction is still usable
	}))
	require.Equal(t, before, record(t, db, id))
}

// checkReviseRace revises messages while a worker delivers them. Each message is delivered once:
// the revised version if Revise returned true, and the original otherwise.
func checkReviseRace(t *testing.T, db *gorm.DB) {
	install(t, db)
	const n = 150
	receipts := enqueue(t, db, mails(n)...)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.BatchSize = 3
	cfg.PollInterval = time.Millisecond
	p := newProcessor(t, db, cfg)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	rec.WaitFor(t, 1)
	want := map[int64]string{}
	for i := range receipts {
		id := receipts[(i*7)%n].ID
		want[id] = "ana@example.test"
		if revise(t, db, id, to("bea@example.test")) {
			want[id] = "bea@example.test"
		}
	}
	rec.WaitFor(t, n)
	stop()
	require.NoError(t, <-ended)
	got := map[int64]string{}
	for _, d := range rec.Deliveries() {
		require.NotContains(t, got, d.ID, "delivered twice")
		got[d.ID] = d.Recipient
	}
	require.Equal(t, want, got)
}
