// Package wire encodes messages for webhooks and brokers. The formats are:
//
//   - [Payload]: only the payload
//   - [Envelope]: {"id", "type", "occurredAt", "payload"}
//   - [StandardWebhooks]: {"type", "timestamp", "data"}
//   - [CloudEvents] and [StructuredCloudEvents]: CloudEvents 1.0.2
//
// The ID is always the message ID. It is the same for every attempt, so consumers use it to detect
// duplicates. Each format encodes the same message to the same bytes every time.
package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/jsoncheck"
	"github.com/gorm-outbox/outbox/policy"
)

// Content types of the formats.
const (
	JSON            = "application/json"
	CloudEventsJSON = "application/cloudevents+json"
)

// Format encodes deliveries. Encode is called once per attempt and must be safe for concurrent use.
// An error is a permanent failure, because a message that does not fit its format never will. A
// [policy.Failure] keeps its own class. Transports call [Encode].
type Format interface {
	Encode(d outbox.Delivery) (Wire, error)
}

// Encode encodes d with f. Every error that it returns holds a [policy.Failure]. A panic or any
// other error from a custom format becomes the permanent failure rejected/format_error.
func Encode(f Format, d outbox.Delivery) (w Wire, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = formatError(fmt.Errorf("wire: the format panicked with a %T", v))
		}
	}()
	w, err = f.Encode(d)
	if _, ok := policy.AsFailure(err); err != nil && !ok {
		err = formatError(err)
	}
	return w, err
}

func formatError(cause error) error {
	return &policy.Failure{
		Category: policy.CategoryRejected, Code: "format_error", Unattempted: true, Err: cause,
	}
}

// FormatFunc is a function that implements [Format].
type FormatFunc func(d outbox.Delivery) (Wire, error)

// Encode calls f.
func (f FormatFunc) Encode(d outbox.Delivery) (Wire, error) { return f(d) }

// Wire is an encoded message.
type Wire struct {
	// Body is the data to send. It may share memory with the delivery's payload.
	Body []byte
	// ContentType is the media type of Body.
	ContentType string
	// Attributes are sent as headers. Each name gets a protocol-specific prefix: "ce_" in Kafka,
	// "ce-" in HTTP. Only [CloudEvents] sets them. Values can contain any printable Unicode
	// character, so HTTP must percent-encode them.
	Attributes map[string]string
}

// Formats without settings.
var (
	// Payload sends only the payload. It contains neither the ID nor the type, so the transport
	// must send them separately.
	Payload Format = FormatFunc(payload)
	// Envelope is an object with the message ID as "id", the type as "type", the enqueue time as
	// "occurredAt" (RFC 3339, UTC) and the payload as "payload". A message without a type is
	// rejected with the code no_type.
	Envelope Format = FormatFunc(envelope)
	// StandardWebhooks is the body that the Standard Webhooks specification recommends: an object
	// with "type", "timestamp" (the enqueue time in RFC 3339, UTC) and "data". The ID is sent in
	// the header webhook-id instead. A message without a type is rejected with the code no_type.
	StandardWebhooks Format = FormatFunc(standardWebhooks)
)

func payload(d outbox.Delivery) (Wire, error) {
	data, err := dataOf(d)
	if err != nil {
		return Wire{}, err
	}
	return Wire{Body: data, ContentType: JSON}, nil
}

func envelope(d outbox.Delivery) (Wire, error) {
	return object(d, func(data json.RawMessage) any {
		return struct {
			ID         string          `json:"id"`
			Type       string          `json:"type"`
			OccurredAt string          `json:"occurredAt"`
			Payload    json.RawMessage `json:"payload"`
		}{d.MessageID, d.Type, timestamp(d.EnqueuedAt), data}
	})
}

func standardWebhooks(d outbox.Delivery) (Wire, error) {
	return object(d, func(data json.RawMessage) any {
		return struct {
			Type      string          `json:"type"`
			Timestamp string          `json:"timestamp"`
			Data      json.RawMessage `json:"data"`
		}{d.Type, timestamp(d.EnqueuedAt), data}
	})
}

// object encodes the object that around returns for the payload.
func object(d outbox.Delivery, around func(data json.RawMessage) any) (Wire, error) {
	if err := identified(d); err != nil {
		return Wire{}, err
	}
	data, err := dataOf(d)
	if err != nil {
		return Wire{}, err
	}
	body, err := encode(around(data))
	if err != nil {
		return Wire{}, err
	}
	return Wire{Body: body, ContentType: JSON}, nil
}

// identified refuses a message without a type or an id.
func identified(d outbox.Delivery) error {
	switch {
	case d.Type == "":
		return refused("no_type")
	case d.MessageID == "":
		return refused("no_message_id")
	default:
		return nil
	}
}

// dataOf returns the payload, or null if it is empty. [outbox.Decode] treats an empty payload the
// same way.
func dataOf(d outbox.Delivery) (json.RawMessage, error) {
	if len(d.Payload) == 0 {
		return json.RawMessage("null"), nil
	}
	if !jsoncheck.Valid(d.Payload) {
		return nil, badPayload()
	}
	return d.Payload, nil
}

// encode marshals v. It does not escape <, > and &, because that would change the payload.
func encode(v any) ([]byte, error) {
	var buf bytes.Buffer
	encoder := json.NewEncoder(&buf)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, badPayload() // the payload is the only part that can fail
	}
	return bytes.TrimSuffix(buf.Bytes(), []byte("\n")), nil
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func refused(code string) error {
	return &policy.Failure{Category: policy.CategoryRejected, Code: code, Unattempted: true}
}

func badPayload() error {
	return &policy.Failure{Category: policy.CategoryPayload, Code: "invalid_json"}
}
