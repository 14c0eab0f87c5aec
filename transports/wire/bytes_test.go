package wire_test

import (
	"encoding/json"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

func withBytes(t *testing.T, data []byte) outbox.Delivery {
	d := delivery()
	d.Headers = nil
	var err error
	d.Payload, err = json.Marshal(outbox.Bytes{ContentType: "application/avro", Data: data})
	require.NoError(t, err)
	return d
}

func TestBytesAreTheBody(t *testing.T) {
	events, err := wire.CloudEvents("/orders")
	require.NoError(t, err)
	stored := withBytes(t, []byte{1}).Payload
	for _, format := range []wire.Format{wire.Payload, wire.StandardWebhooks, events} {
		for _, data := range [][]byte{{0, 0xff, '\n'}, {}, []byte("null"), stored} {
			d := withBytes(t, data)
			w, err := wire.Encode(format, d)
			require.NoError(t, err)
			require.Equal(t, data, w.Body, "never nil, which would be a tombstone in Kafka")
			require.Equal(t, "application/avro", w.ContentType)
			require.Equal(t, d.Payload, wire.Restore(w.Body, w.Headers(nil)))
		}
	}
	w, err := wire.Encode(events, withBytes(t, nil))
	require.NoError(t, err)
	require.Equal(t, "order.created", w.Attributes["type"])
}

func TestBytesInAnObjectAreBase64(t *testing.T) {
	structured, err := wire.StructuredCloudEvents("/orders")
	require.NoError(t, err)
	const id, at = `"id": "0195a0a0-0000-7000-8000-000000000001", "type": "order.created"`, `"2026-03-01T11:30:00.25Z"`
	for text, data := range map[string][]byte{"AP8K": {0, 0xff, '\n'}, "": nil} {
		w, err := wire.Encode(structured, withBytes(t, data))
		require.NoError(t, err)
		require.JSONEq(t, `{`+id+`, "specversion": "1.0", "source": "/orders", "time": `+at+`, "tenantid": "acme",
			"datacontenttype": "application/avro", "data_base64": "`+text+`"}`, string(w.Body))
		require.Equal(t, wire.Wire{Body: w.Body, ContentType: wire.CloudEventsJSON}, w)

		w, err = wire.Encode(wire.Envelope, withBytes(t, data))
		require.NoError(t, err)
		require.JSONEq(t, `{`+id+`, "occurredAt": `+at+`, "contentType": "application/avro",
			"payloadBase64": "`+text+`"}`, string(w.Body))
		require.Equal(t, wire.Wire{Body: w.Body, ContentType: wire.JSON}, w)
	}
}

// SQL can store what Enqueue would refuse.
func TestDamagedBytesAreRejected(t *testing.T) {
	d := delivery()
	d.Payload = json.RawMessage(`["outbox.Bytes:c41f7be2", "text/plain\r\nX-Injected: 1", ""]`)
	for name, format := range formats(t) {
		_, err := wire.Encode(format, d)
		require.EqualError(t, err, "outbox: delivery failed: payload/decode", name)
		require.Equal(t, policy.Permanent, policy.Classify(err))
	}
}

func TestOnlyMarkedBodiesAreRestored(t *testing.T) {
	passedOn := map[string]string{wire.HeaderBytes: "application/avro", "a": "b"}
	require.Equal(t, map[string]string{"a": "b"}, wire.Wire{ContentType: wire.JSON}.Headers(passedOn))
	require.Equal(t, "text/csv", wire.Wire{ContentType: "text/csv", Raw: true}.Headers(passedOn)[wire.HeaderBytes])
	require.Equal(t, "application/avro", passedOn[wire.HeaderBytes], "the argument is unchanged")

	for _, headers := range []map[string]string{nil, {"content-type": "application/avro"}, {wire.HeaderBytes: "?"}} {
		require.Equal(t, json.RawMessage{0xff}, wire.Restore([]byte{0xff}, headers))
	}
}
