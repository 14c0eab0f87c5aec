package contract

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkRedact deletes the content of one person's messages. What has been sent stays as proof, and
// nothing that is left can be sent.
func checkRedact(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := endings(t, db, longAgo)
	for _, id := range all {
		change(t, db, values{"recipient": "ana@example.com", "headers": `{"a":"b"}`}, id)
	}
	change(t, db, values{"leased_until": longAgo.AddDate(200, 0, 0)}, all[outbox.StatusProcessing])
	change(t, db, values{"blocks_key": true, "last_error_text": "ana is unknown"}, all[outbox.StatusFailed])
	other := enqueue(t, db, mail("somebody else"))[0].ID
	o := outbox.CancelOptions{Filter: outbox.Filter{Recipient: "ana@example.com"}, DryRun: true}
	require.EqualValues(t, 6, must(outbox.Redact(db, o))(t))
	require.Equal(t, "ana@example.com", record(t, db, all[outbox.StatusSent]).Recipient)
	o.DryRun = false
	require.EqualValues(t, 6, must(outbox.Redact(db, o))(t))
	require.Zero(t, must(outbox.Redact(db, o))(t))
	for status, id := range all {
		r := record(t, db, id)
		if status == outbox.StatusProcessing {
			require.Equal(t, "ana@example.com", r.Recipient, "it is being sent")
			continue
		}
		requireSound(t, r)
		if status == outbox.StatusPending || status.Dead() {
			status = outbox.StatusCancelled
		}
		require.Equal(t, status, r.Status)
		require.Empty(t, r.Recipient)
		require.Equal(t, "null", string(r.Payload))
		require.Nil(t, r.Headers)
		require.Nil(t, r.LastErrorText)
		require.NotNil(t, r.RedactedAt)
		require.Contains(t, explain(t, db, id), "its content was deleted")
	}

	everything := outbox.RedriveOptions{Filter: outbox.Filter{Topic: topic, Many: true}}
	require.Zero(t, must(outbox.Redrive(db, everything))(t))
	require.Zero(t, must(outbox.SendAgain(db, everything))(t))
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	require.Equal(t, other, rec.Deliveries()[0].ID)

	_, err := outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{All: true}})
	require.ErrorIs(t, err, outbox.ErrInvalid)
}

func checkRedactMailbox(t *testing.T, db *gorm.DB) {
	install(t, db)
	others := []string{"äxb@example.com", "Hana <hä_b@example.com>", `"ä_b@example.com" <al@example.com>`}
	for _, to := range append([]string{"ä_b@example.com ", "Ä_B@Example.com", `Ana <"ä\_B"@example.com>`}, others...) {
		enqueue(t, db, outbox.Message{Topic: topic, Recipient: to})
	}
	change(t, db, values{"status": "processing"}, records(t, db)[1].ID)
	f := outbox.Filter{Recipient: "ä_b@example.com"}
	enqueue(t, db, outbox.Message{Topic: topic, OrderingKey: f.Recipient, Recipient: "bob@example.com"})
	others = append(others, "bob@example.com")
	found := must(outbox.Search(db, outbox.SearchOptions{Text: f.Recipient, Recipients: true}))(t)
	require.Len(t, found.Records, 4, "three spellings and the key")
	require.EqualValues(t, 2, must(outbox.Redact(db, outbox.CancelOptions{Filter: f}))(t))
	require.Equal(t, outbox.Remainder{Sending: 1}, must(outbox.Remaining(db, f))(t))
	for i, r := range records(t, db)[3:] {
		require.Equal(t, others[i], r.Recipient)
	}
}

func checkRedactCopiesAndKeys(t *testing.T, db *gorm.DB) {
	install(t, db)
	sent := enqueue(t, db, keyed("sent", "one"))[0].ID
	once(t, db, configure(outboxtest.NewRecorder()))
	change(t, db, values{"external_id": "wamid.HBgL"}, sent)
	byKey := outbox.Filter{IdempotencyKey: "sent"}
	require.EqualValues(t, 1, must(outbox.SendAgain(db, outbox.RedriveOptions{Filter: byKey}))(t))
	require.EqualValues(t, 2, must(outbox.Redact(db, outbox.CancelOptions{Filter: byKey}))(t))
	require.Nil(t, record(t, db, sent).ExternalID)

	failed := enqueue(t, db, keyed("failed", "two"))[0].ID
	change(t, db, ended(outbox.StatusFailed, longAgo), failed)
	byID := outbox.Filter{IDs: []int64{failed}}
	require.EqualValues(t, 1, must(outbox.Redact(db, outbox.CancelOptions{Filter: byID}))(t))
	require.False(t, enqueue(t, db, keyed("failed", "two"))[0].New)
	require.Zero(t, must(outbox.Redrive(db, outbox.RedriveOptions{Filter: byID}))(t))
	require.Zero(t, must(outbox.Stats(db))(t)[0].Rejected, "nobody has to look at it")
	require.Zero(t, once(t, db, configure(outboxtest.NewRecorder())).Claimed)
}

// checkRedactCopyInFlight erases an address whose message is being sent again to it. The filter
// selects only the original, which alone leads to that copy.
func checkRedactCopyInFlight(t *testing.T, db *gorm.DB) {
	o, copied := sendAgainTo(t, db, "Ana <ANA@example.com>")
	o.Filter.Statuses = []outbox.Status{outbox.StatusSent}
	change(t, db, values{"status": "processing"}, copied)
	require.Zero(t, must(outbox.Redact(db, o))(t))
	require.Equal(t, outbox.Remainder{Sending: 1, Ended: 1}, must(outbox.Remaining(db, o.Filter))(t))
	change(t, db, values{"status": "pending"}, copied)
	require.EqualValues(t, 2, must(outbox.Redact(db, o))(t))
}

// checkRedactSparesCorrection erases a stranger, who has got a customer's message by mistake.
func checkRedactSparesCorrection(t *testing.T, db *gorm.DB) {
	o, copied := sendAgainTo(t, db, "anna@example.com")
	for _, status := range []string{"processing", "pending"} {
		change(t, db, values{"status": status}, copied)
		require.Equal(t, outbox.Remainder{Ended: 1}, must(outbox.Remaining(db, o.Filter))(t))
	}
	purge := outbox.PurgeOptions{Filter: o.Filter, Before: time.Now().Add(time.Hour), DryRun: true}
	require.EqualValues(t, 1, must(outbox.Purge(db, purge))(t))
	byID := outbox.CancelOptions{Filter: outbox.Filter{IDs: []int64{records(t, db)[0].ID}}, DryRun: true}
	require.EqualValues(t, 2, must(outbox.Redact(db, byID))(t))

	require.EqualValues(t, 1, must(outbox.Redact(db, o))(t))
	require.Zero(t, must(outbox.Remaining(db, o.Filter))(t))
	require.EqualValues(t, 1, once(t, db, configure(outboxtest.NewRecorder())).Sent)
	require.Equal(t, "anna@example.com", records(t, db)[1].Recipient)
}

// sendAgainTo sends a message to ana@example.com, and enqueues a copy for recipient. It returns the
// options that erase the first address, and the ID of the copy.
func sendAgainTo(t *testing.T, db *gorm.DB, recipient string) (outbox.CancelOptions, int64) {
	install(t, db)
	f := outbox.Filter{Recipient: "ana@example.com"}
	enqueue(t, db, outbox.Message{Topic: topic, Recipient: f.Recipient})
	once(t, db, configure(outboxtest.NewRecorder()))
	must(outbox.SendAgain(db, outbox.RedriveOptions{Filter: f, NewRecipient: recipient}))(t)
	return outbox.CancelOptions{Filter: f}, records(t, db)[1].ID
}

func checkRedactLocked(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := ids(enqueue(t, db, mails(2)...))
	tx := db.Begin()
	defer tx.Rollback()
	change(t, tx, values{"report_status": "delivered"}, all[0])
	release := func(int64) { tx.Rollback() } // after the first pass has met the lock
	if db.Name() == "sqlite" {               // has one writer, so there is no pass meanwhile
		release(0)
	}
	o := outbox.CancelOptions{Filter: outbox.Filter{Topic: topic, Many: true}, Progress: release}
	require.EqualValues(t, 2, must(outbox.Redact(db, o))(t))
}
