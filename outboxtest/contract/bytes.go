package contract

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var bytesChecks = []check{
	{"arrive unchanged, also in a batch", checkBytesArrive},
	{"are refused before any SQL", checkBytesRefused},
	{"are revised, copied and redacted", checkBytesRepairs},
	{"obey keys and cancellation", checkBytesKeys},
}

// everyByte returns a payload with all 256 values, which no text column could store.
func everyByte() outbox.Bytes {
	b := outbox.Bytes{ContentType: `application/x-protobuf; messageType="shop.<Order>"`}
	for i := range 256 {
		b.Data = append(b.Data, byte(i))
	}
	return b
}

// bytesOf returns the payloads of deliveries, which must all be Bytes.
func bytesOf(t *testing.T, ds []outbox.Delivery) (all []outbox.Bytes) {
	t.Helper()
	for _, d := range ds {
		require.True(t, d.HasBytes())
		all = append(all, must(outbox.Decode[outbox.Bytes](d))(t))
	}
	return all
}

func checkBytesArrive(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{DeleteSent: true})
	b, empty := everyByte(), outbox.Bytes{ContentType: "application/avro", Data: []byte{}}
	enqueue(t, db,
		outbox.Message{Topic: topic, Payload: b},
		outbox.Define[outbox.Bytes](topic, "typed").Message(b),
		outbox.Message{Topic: topic, Payload: json.RawMessage(must(json.MarshalIndent(b, "", " "))(t))},
		outbox.Message{Topic: topic, Payload: &outbox.Bytes{ContentType: empty.ContentType}},
		outbox.Message{Topic: topic, Payload: []any{b}},
	)
	var got []outbox.Delivery
	batch := must(outbox.Batch(outbox.BatchConfig{Size: 10},
		func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			got = append(got, ds...)
			return make([]outbox.BatchResult, len(ds)), nil
		}))(t)
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 5}, once(t, db, configure(batch)))
	require.Equal(t, []outbox.Bytes{b, b, b, empty}, bytesOf(t, got[:4]))
	require.False(t, got[4].HasBytes(), "inside another value, it stays JSON")
	require.Equal(t, []outbox.Bytes{b}, must(outbox.Decode[[]outbox.Bytes](got[4]))(t))
	require.Empty(t, records(t, db))
}

func checkBytesRefused(t *testing.T, db *gorm.DB) {
	fits := outbox.Bytes{ContentType: "application/avro", Data: make([]byte, 300)}
	install(t, db, outbox.Plugin{MaxPayload: len(must(json.Marshal(fits))(t))})
	id := enqueue(t, db, mail("json"))[0].ID
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		for reason, b := range map[string]outbox.Bytes{
			"over the limit": {ContentType: fits.ContentType, Data: make([]byte, 301)},
			"ContentType":    {ContentType: "text/plain\r\nX-Injected: 1"},
		} {
			_, enqueued := outbox.Enqueue(tx, outbox.Message{Topic: topic, Payload: b})
			_, revised := outbox.Revise(tx, id, outbox.Revision{Payload: b})
			for _, err := range []error{enqueued, revised} {
				require.ErrorIs(t, err, outbox.ErrInvalid)
				require.ErrorContains(t, err, reason)
			}
		}
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: topic, Payload: fits})
		return err
	}))
	require.Len(t, records(t, db), 2)
}

func checkBytesRepairs(t *testing.T, db *gorm.DB) {
	install(t, db)
	b := everyByte()
	all := ids(enqueue(t, db, mail("becomes bytes"), outbox.Message{Topic: topic, Payload: b}))
	require.True(t, revise(t, db, all[0], outbox.Revision{Payload: b}))
	require.True(t, revise(t, db, all[0], to("ben@example.test")))
	require.True(t, revise(t, db, all[1], outbox.Revision{Payload: "becomes JSON"}))
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.Concurrency = 1
	once(t, db, cfg)
	first := outbox.Filter{IDs: all[:1]}
	require.EqualValues(t, 1, must(outbox.SendAgain(db, outbox.RedriveOptions{Filter: first}))(t))
	once(t, db, cfg)
	got := rec.Deliveries()
	require.Len(t, got, 3)
	require.Equal(t, []outbox.Bytes{b, b}, bytesOf(t, []outbox.Delivery{got[0], got[2]}))
	require.False(t, got[1].HasBytes())

	require.EqualValues(t, 2, must(outbox.Redact(db, outbox.CancelOptions{Filter: first}))(t))
	for _, id := range []int64{got[0].ID, got[2].ID} {
		require.Equal(t, "null", string(record(t, db, id).Payload))
	}
}

func checkBytesKeys(t *testing.T, db *gorm.DB) {
	install(t, db)
	version := func(n byte, key string) outbox.Message {
		b := outbox.Bytes{ContentType: "application/avro", Data: []byte{n}}
		return outbox.Message{Topic: topic, Payload: b, IdempotencyKey: key, OrderingKey: "order:7"}
	}
	all := enqueue(t, db, version(1, "a"), version(2, "a"), version(3, "b"), version(4, "c"))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{all[2].ID}})
		return err
	}))
	rec := outboxtest.NewRecorder()
	newProcessor(t, db, configure(rec)).ProcessAll(t.Context())
	var sent []byte
	for _, b := range bytesOf(t, rec.Deliveries()) {
		sent = append(sent, b.Data...)
	}
	require.Equal(t, []byte{1, 4}, sent)
}
