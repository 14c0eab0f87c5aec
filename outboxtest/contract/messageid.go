package contract

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var messageIDChecks = []check{
	{"reaches the transport, and is written once", checkOwnMessageID},
	{"may be shared, unlike the provider key", checkSharedMessageID},
	{"is found whatever time it contains", checkMessageIDLookups},
	{"is replaced in revisions and copies", checkMessageIDChanges},
}

const (
	ownID = "8a59f4f5-d4a5-4f9f-835f-a0a58f99e2f2"
	oldID = "016f5e66-e800-7000-8000-000000000001" // a UUIDv7 of the year 2020
)

// identified returns a message of a tenant with its own message id and, optionally, a key.
func identified(id, tenant, key string) outbox.Message {
	m := mail("identified")
	m.MessageID, m.TenantID, m.IdempotencyKey = id, tenant, key
	return m
}

// requireDistinctProviderKeys requires n deliveries, none with the provider key of another.
func requireDistinctProviderKeys(t *testing.T, n int, deliveries []outbox.Delivery) {
	t.Helper()
	keys := map[string]bool{}
	for _, d := range deliveries {
		keys[d.ProviderKey] = true
	}
	require.Len(t, deliveries, n)
	require.Len(t, keys, n)
}

func checkOwnMessageID(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := identified(strings.ToUpper(ownID), "", "")
	m.Headers = map[string]string{"lang": "es"}
	first := enqueue(t, db, m, identified(strings.ReplaceAll(ownID, "-", ""), "", ""))
	repeated := outbox.Receipt{ID: first[0].ID, MessageID: ownID, Status: outbox.StatusPending}
	require.True(t, first[0].New)
	require.Equal(t, repeated, first[1])
	require.Equal(t, repeated, enqueue(t, db, identified(ownID, "", ""))[0])
	require.Equal(t, ownID, text(record(t, db, repeated.ID).IdempotencyKey))
	require.Len(t, m.Headers, 1, "the caller's map is unchanged")

	rec := outboxtest.NewRecorder(outboxtest.Fail(errTest))
	once(t, db, configure(rec))
	change(t, db, dueNow)
	once(t, db, configure(rec))
	got := rec.Deliveries()
	require.Len(t, got, 2)
	require.Equal(t, got[0].ProviderKey, got[1].ProviderKey)
	require.Equal(t, ownID, got[1].MessageID)
	require.Equal(t, m.Headers, got[1].Headers)

	for _, id := range []string{"order-7", ownID + "0", "00000000-0000-0000-0000-000000000000"} {
		requireRefused(t, db, identified(id, "", ""), "MessageID")
	}
}

// requireRefused requires that a message is invalid because of a field, and that neither it nor a
// valid one in the same call is written.
func requireRefused(t *testing.T, db *gorm.DB, m outbox.Message, field string) {
	t.Helper()
	before := len(records(t, db))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{mail("valid"), m})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, field)
		return nil
	}))
	require.Len(t, records(t, db), before)
}

func checkSharedMessageID(t *testing.T, db *gorm.DB) {
	install(t, db)
	taken := enqueue(t, db, identified(ownID, "b", ""))[0]
	otherTopic := identified(ownID, "c", "for the other topic")
	otherTopic.Topic = "sms"
	ms := []outbox.Message{
		identified(ownID, "a", ""), identified(ownID, "b", ""), mail("generated"),
		identified(ownID, "c", ""), otherTopic,
	}
	for i, r := range enqueue(t, db, ms...) {
		stored := record(t, db, r.ID)
		require.Equal(t, r.ID != taken.ID, r.New, "message %d", i)
		require.Equal(t, ms[i].TenantID+ms[i].Topic, stored.TenantID+stored.Topic, "message %d", i)
	}
	ofB := func(d outbox.Delivery) bool { return d.TenantID == "b" }
	rec := outboxtest.NewRecorder().For(ofB, outboxtest.Fail(errTest))
	cfg := configure(rec, topic, "sms")
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 4, Retried: 1}, once(t, db, cfg))

	// The provider may know the key of the failed attempt, so the next message needs another one.
	cancel(t, db, taken.ID)
	require.True(t, enqueue(t, db, identified(ownID, "b", ""))[0].New)
	once(t, db, cfg)
	requireDistinctProviderKeys(t, 6, rec.Deliveries())
}

func checkMessageIDLookups(t *testing.T, db *gorm.DB) {
	install(t, db)
	generated := enqueue(t, db, mail("first"))[0]
	for i, id := range []string{oldID, ownID, generated.MessageID} {
		var want []int64
		for _, key := range []string{"one", "two"} {
			r := enqueue(t, db, identified(id, "", fmt.Sprint(key, i)))[0]
			want = append([]int64{r.ID}, want...)
		}
		if id == generated.MessageID {
			want = append(want, generated.ID)
		}
		f := outbox.Filter{MessageID: id}
		listed, err := outbox.List(db, outbox.ListOptions{Filter: f})
		require.NoError(t, err)
		require.Equal(t, want, recordIDs(listed))
		for _, o := range []outbox.SearchOptions{{Filter: f}, {Text: id}} {
			found, err := outbox.Search(db, o)
			require.NoError(t, err)
			require.Equal(t, want, recordIDs(found.Records))
		}
		redacted, err := outbox.Redact(db, outbox.CancelOptions{Filter: f})
		require.NoError(t, err)
		require.EqualValues(t, len(want), redacted)
	}
}

func recordIDs(all []outbox.Record) (ids []int64) {
	for _, r := range all {
		ids = append(ids, r.ID)
	}
	return ids
}

func checkMessageIDChanges(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, identified(ownID, "", ""))[0].ID
	rec := outboxtest.NewRecorder(outboxtest.Fail(errTest))
	once(t, db, configure(rec))
	require.True(t, revise(t, db, id, to("ana@example.org")))
	change(t, db, dueNow)
	once(t, db, configure(rec))
	_, err := outbox.SendAgain(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{id}}})
	require.NoError(t, err)
	once(t, db, configure(rec))
	requireDistinctProviderKeys(t, 3, rec.Deliveries())
	for _, d := range rec.Deliveries()[1:] {
		require.NotEqual(t, ownID, d.MessageID)
		require.Nil(t, d.Headers)
	}
	require.False(t, enqueue(t, db, identified(ownID, "", ""))[0].New, "the key stays")
}
