package outbox_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// arrived returns a body as a consumer gets it, beside the headers of the message m1.
func arrived(body string) outbox.Delivery {
	return outbox.Delivery{MessageID: "m1", Type: "placed", Payload: []byte(body)}
}

// decoded returns what a T gets from a body as JSON, or the code of the failure.
func decoded[T any](t *testing.T, body string) string {
	v, err := outbox.Decode[T](arrived(body))
	if err != nil {
		require.Equal(t, policy.Permanent, policy.Classify(err))
		require.Equal(t, policy.CategoryPayload, policy.FailureOf(err).Category)
		return policy.FailureOf(err).Code
	}
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return string(text)
}

type (
	orderEvent struct {
		Order int `json:"order_id"`
	}
	optionalEvent struct {
		Order  *int   `json:"order_id,omitzero"`
		Reason string `json:",omitempty"`
	}
	// commonEvent shares a name with most envelopes.
	commonEvent struct {
		ID, Type, Region, MessageID, Op string
		Order                           int `json:"order_id"`
	}
)

func TestTheEnvelopeOfAFrameworkIsKnownByItsMarker(t *testing.T) {
	for name, body := range map[string]string{
		"CloudEvents":           `{"specversion":"1.0","id":"4","source":"/","type":"x","data":{"order_id":7}}`,
		"CloudEvents in base64": `{"specversion":"1.0","id":"4","source":"/","type":"x","data_base64":"e30="}`,
		"Debezium": `{"before":null,"after":{"order_id":7},"op":"c",` +
			`"source":{"version":"3.7.1.Final","connector":"postgresql"}}`,
		"EventBridge": `{"version":"0","id":"4","detail-type":"Placed","source":"shop",` +
			`"region":"eu-west-1","detail":{"order_id":7,"region":"north"}}`,
		"Kafka Connect":  `{"schema":{"type":"string","optional":false},"payload":"{\"order_id\":7}"}`,
		"MassTransit":    `{"messageId":"4","messageType":["urn:message:Shop:Placed"],"message":{"order_id":7}}`,
		"NestJS":         `{"pattern":"shop.placed","data":{"order_id":7}}`,
		"NestJS request": `{"pattern":"shop.placed","data":{"order_id":7},"id":"4"}`,
		"Pub/Sub":        `{"message":{"data":"e30=","messageId":"4"},"subscription":"projects/p/subscriptions/s"}`,
		"SNS":            `{"Type":"Notification","MessageId":"4","TopicArn":"arn:aws:sns:x","Message":"{}"}`,
	} {
		require.Equal(t, "envelope", decoded[orderEvent](t, body), name)
		require.Equal(t, "envelope", decoded[*optionalEvent](t, body), name)
		require.Equal(t, "envelope", decoded[commonEvent](t, body), name)
		require.JSONEq(t, body, decoded[map[string]any](t, body), name)
	}
}

func TestWhatAStructGets(t *testing.T) {
	type thin struct{ ID, Type string }
	const (
		ours       = `{"id":"m1","type":"placed","occurredAt":"2026-03-01T11:30:00Z","payload":`
		cloudEvent = `{"specversion":"1.0","type":"x","subject":"o7","data":{"order_id":7}}`
	)
	for _, c := range []struct {
		name       string
		decode     func(*testing.T, string) string
		body, want string
	}{
		{"a thin event", decoded[thin], ours + `{"id":"o7","type":"gift"}}`, `{"ID":"o7","Type":"gift"}`},
		{"a thin event without a type", decoded[thin], ours + `{"id":"o7"}}`, `{"ID":"o7","Type":""}`},
		{"only our envelope's ID and type", decoded[thin], ours + `{"order_id":7}}`, "no_fields"},

		{"a field for the marker", decoded[struct{ SpecVersion, Subject string }], cloudEvent,
			`{"SpecVersion":"1.0","Subject":"o7"}`},
		{"a field for the wrapper", decoded[struct{ Data orderEvent }], cloudEvent, `{"Data":{"order_id":7}}`},
		{"a field for neither", decoded[struct{ Subject string }], cloudEvent, "envelope"},
		{"a CloudEvent without data", decoded[struct{ Subject string }], `{"specversion":"1.0","subject":"o7"}`,
			`{"Subject":"o7"}`},
		{"the names of markers", decoded[orderEvent], `{"order_id":7,"source":"connector","after":1,"schema":"v1",` +
			`"payload":{},"subscription":"gold","messageType":"text","message":"hi"}`, `{"order_id":7}`},
		{"the names of NestJS", decoded[optionalEvent], `{"pattern":"dots","data":{},"size":1}`, `{}`},
		{"the names of NestJS and an ID", decoded[thin], `{"pattern":"dots","data":{},"id":"4","type":"tie"}`,
			`{"ID":"4","Type":"tie"}`},
		{"a field for the marker of NestJS", decoded[struct{ ID, Pattern string }],
			`{"pattern":"dots","data":{},"id":"4"}`, `{"ID":"4","Pattern":"dots"}`},
		{"a marker in an inner object", decoded[orderEvent], `{"order_id":7,"data":` + cloudEvent + `}`,
			`{"order_id":7}`},

		{"another spelling", decoded[orderEvent], `{"orderId":7}`, "no_fields"},
		{"another spelling in our envelope", decoded[*orderEvent], ours + `{"orderId":7}}`, "no_fields"},
		{"a zero value", decoded[orderEvent], `{"order_id":0}`, `{"order_id":0}`},
		{"an empty object", decoded[orderEvent], `{}`, `{"order_id":0}`},
		{"optional fields", decoded[optionalEvent], `{"customer":7}`, `{}`},
		{"a new inner object", decoded[optionalEvent], `{"event_id":"m1","detail":{"reason":"late"}}`, `{}`},
		{"a new inner object beside the ID", decoded[struct{ ID, Reason string }],
			`{"id":"m1","detail":{"reason":"late"}}`, `{"ID":"m1","Reason":""}`},
		{"an error of UnmarshalJSON", decoded[outbox.Bytes], `{"order_id":7}`, "decode"},

		{"a copy of the ID beside data", decoded[struct {
			EventID *string
			Order   int
		}], `{"eventId":"m1","data":{"order":7}}`, "envelope"},
		{"a copy of the ID in a type that decodes itself", decoded[struct {
			EventID json.RawMessage
			Order   int
		}], `{"eventId":"m1","data":{"order":7}}`, "envelope"},
	} {
		require.Equal(t, c.want, c.decode(t, c.body), c.name)
	}
}

// trustingEvent reads the member "data", and panics without it.
type trustingEvent struct {
	Order int `json:",omitempty"`
}

func (e *trustingEvent) UnmarshalJSON(text []byte) error {
	var outer struct{ Data *orderEvent }
	if err := json.Unmarshal(text, &outer); err != nil {
		return err
	}
	e.Order = outer.Data.Order
	return nil
}

// defaultingEvent has a value even if it has missed its event.
type defaultingEvent struct{ Order int }

func (e *defaultingEvent) UnmarshalJSON(text []byte) error {
	inner := orderEvent{Order: 1}
	err := json.Unmarshal(text, &inner)
	e.Order = inner.Order
	return err
}

func TestAMethodThatUnwrapsItsEventMayPanicWithoutTheWrapper(t *testing.T) {
	for _, body := range []string{
		`{"pattern":"placed","data":{"order_id":7}}`,
		`{"pattern":"placed","data":{"order_id":7},"id":"4"}`,
		`{"specversion":"1.0","type":"x","data":{"order_id":7}}`,
	} {
		require.Equal(t, `{"Order":7}`, decoded[trustingEvent](t, body), body)
		require.Equal(t, "envelope", decoded[defaultingEvent](t, body), body)
	}
	require.Equal(t, `{}`, decoded[trustingEvent](t, `{"pattern":"placed","data":{}}`))
	require.Equal(t, `{"Order":7}`, decoded[trustingEvent](t,
		`{"type":"placed","timestamp":"2026-03-01T11:30:00Z","data":{"order_id":7}}`))
}

func TestAnEventThatFitsIsParsedOnce(t *testing.T) {
	d := arrived(`{"order_id":7,"source":"web","data":{"payload":1}}`)
	once := testing.AllocsPerRun(100, func() { _ = json.Unmarshal(d.Payload, new(orderEvent)) })
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { _, _ = outbox.Decode[orderEvent](d) }), once)
}

func BenchmarkDecode(b *testing.B) {
	type event struct {
		ID     string
		At     time.Time
		Order  int
		Gift   bool
		Source string
		Note   string
	}
	const own = `"id":"m1","at":"2026-03-01T11:30:00Z","order":7,"gift":false,"source":"web"`
	notes := func(n int) string { return `"notes":[` + strings.Repeat(`{"text":"fragile"},`, n) + `{}]` }
	for _, c := range []struct{ name, body string }{
		{"small", `{` + own + `}`},
		{"with data", `{` + own + `,"data":{"payload":1}}`},
		{"1 kB", `{` + own + `,` + notes(50) + `}`},
		{"10 kB", `{` + own + `,` + notes(500) + `}`},
		{"our envelope", `{"id":"m1","type":"placed","occurredAt":"2026-03-01T11:30:00Z","payload":{` + own + `}}`},
	} {
		d := arrived(c.body)
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if v, err := outbox.Decode[event](d); err != nil || v.Order != 7 {
					b.Fatal(v, err)
				}
			}
		})
	}
}
