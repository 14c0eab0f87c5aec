package outbox_test

import (
	"encoding/json"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func bytesDelivery(t *testing.T, contentType, data string) outbox.Delivery {
	payload, err := json.Marshal(outbox.Bytes{ContentType: contentType, Data: []byte(data)})
	require.NoError(t, err)
	return outbox.Delivery{Topic: "orders", Type: "placed", MessageID: "1", Payload: payload}
}

// consumeAs returns the value that a typed consumer behind a Mux receives.
func consumeAs[T any](t *testing.T, d outbox.Delivery) (got T, err error) {
	mux, err := outbox.Mux(outbox.Define[T](d.Topic, d.Type).Consume(sqlitetest.Open(t), "warehouse",
		func(_ *gorm.DB, v T, received outbox.Delivery) error {
			require.Equal(t, d.Payload, received.Payload, "a signature needs the exact bytes")
			got = v
			return nil
		}))
	require.NoError(t, err)
	_, err = mux.Send(t.Context(), d)
	return got, err
}

func TestATypedHandlerDecodesTheJSONInBytes(t *testing.T) {
	type placed struct{ Order int }
	for _, c := range []struct {
		contentType, data string
		order             int
		class             policy.Class
	}{
		{"application/json", `{"order": 7}`, 7, policy.OK},
		{"Application/JSON; charset=utf-8", `{"order": 7}`, 7, policy.OK},
		{"text/plain", `{"order": 7}`, 7, policy.OK},
		{"application/json", `{"invoice": 7}`, 0, policy.Permanent},
		{"application/json", `{"order":`, 0, policy.Permanent},
		{"application/json", ``, 0, policy.Permanent},
		{"application/cloudevents+json", `{"data": {"order": 7}}`, 0, policy.Permanent},
	} {
		d := bytesDelivery(t, c.contentType, c.data)
		got, err := consumeAs[placed](t, d)
		require.Equal(t, c.class, policy.Classify(err), c)
		require.Equal(t, c.order, got.Order, c)

		_, err = outbox.Decode[placed](d)
		require.Error(t, err, "a transport may recognize Bytes by this error")
	}
	_, err := consumeAs[int](t, bytesDelivery(t, "application/msgpack", "7"))
	require.Error(t, err, "this byte is 55 in MessagePack")
}

func TestAHandlerThatCanHoldBytesReceivesThem(t *testing.T) {
	d := bytesDelivery(t, "application/json", `{"order": 7}`)
	b, err := consumeAs[outbox.Bytes](t, d)
	require.NoError(t, err)
	require.Equal(t, `{"order": 7}`, string(b.Data))

	raw, err := consumeAs[json.RawMessage](t, d)
	require.NoError(t, err)
	require.Equal(t, d.Payload, raw)
}
