// Package wire encodes messages for webhooks and brokers. The formats are:
//
//   - [Payload]: only the payload
//   - [Envelope]: {"id", "type", "occurredAt", "payload"}
//   - [StandardWebhooks]: {"type", "timestamp", "data"}
//   - [CloudEvents] and [StructuredCloudEvents]: CloudEvents 1.0.2
//
// The ID is always the message ID. It is the same for every attempt, so consumers use it to detect
// duplicates. Each format encodes the same message to the same bytes every time.
//
// If the payload is an [outbox.Bytes], its data is the whole body, with its own content type. The
// exceptions are Envelope and StructuredCloudEvents, whose JSON object contains it in base64.
//
// A consumer needs no setting for the format, because [outbox.Decode] opens these envelopes.
package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/jsoncheck"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/internal/unsent"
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
	if _, ok := policy.AsFailure(err); ok {
		err = unsent.Failure(err)
	} else if err != nil {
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
	// Raw means that Body is the data of an [outbox.Bytes], and may not be text.
	Raw bool
}

// HeaderBytes marks a broker message whose body is the data of an [outbox.Bytes]. Its value is the
// content type. The content type alone would not tell, because a custom format can set any.
const HeaderBytes = "outbox-bytes"

// Headers returns the headers of a message, with [HeaderBytes] if and only if w is Raw. It does not
// change its argument, but may return it.
func (w Wire) Headers(headers map[string]string) map[string]string {
	if _, marked := headers[HeaderBytes]; !marked && !w.Raw {
		return headers
	}
	all := make(map[string]string, len(headers)+1)
	maps.Copy(all, headers)
	delete(all, HeaderBytes) // a consumer may have passed on the headers that it received
	if w.Raw {
		all[HeaderBytes] = w.ContentType
	}
	return all
}

// Restore returns the payload of a message that a consumer received, for [outbox.Delivery]. That is
// the body itself, unless [HeaderBytes] has a valid content type. In that case, it is the stored
// form of an [outbox.Bytes]. The Delivery functions of the broker packages call it.
func Restore(body []byte, headers map[string]string) json.RawMessage {
	if kind := headers[HeaderBytes]; kind != "" {
		if stored, err := (outbox.Bytes{ContentType: kind, Data: body}).MarshalJSON(); err == nil {
			return stored
		}
	}
	return body
}

// Formats without settings.
var (
	// Payload sends only the payload. It contains neither the ID nor the type, so the transport
	// must send them separately.
	Payload Format = FormatFunc(payload)
	// Envelope is an object with the message ID as "id", the type as "type", the enqueue time as
	// "occurredAt" (RFC 3339, UTC) and the payload as "payload". A message without a type is
	// rejected with the code no_type. An [outbox.Bytes] becomes "contentType" and "payloadBase64"
	// instead of "payload".
	Envelope Format = FormatFunc(envelope)
	// StandardWebhooks is the body that the Standard Webhooks specification recommends: an object
	// with "type", "timestamp" (the enqueue time in RFC 3339, UTC) and "data". The ID is sent in
	// the header webhook-id instead. A message without a type is rejected with the code no_type.
	// An [outbox.Bytes] is sent as with Payload, and needs no type.
	StandardWebhooks Format = FormatFunc(standardWebhooks)
)

// payload returns the payload, or null if it is empty.
func payload(d outbox.Delivery) (Wire, error) {
	switch {
	case len(d.Payload) == 0:
		return Wire{Body: []byte("null"), ContentType: JSON}, nil
	case d.HasBytes():
		b, err := outbox.Decode[outbox.Bytes](d)
		return Wire{Body: b.Data, ContentType: b.ContentType, Raw: true}, err
	case !jsoncheck.Valid(d.Payload):
		return Wire{}, badPayload()
	default:
		return Wire{Body: d.Payload, ContentType: JSON}, nil
	}
}

func envelope(d outbox.Delivery) (Wire, error) {
	return object(d, func(data Wire) any {
		e := struct {
			ID          string          `json:"id"`
			Type        string          `json:"type"`
			OccurredAt  string          `json:"occurredAt"`
			Payload     json.RawMessage `json:"payload,omitzero"`
			ContentType string          `json:"contentType,omitzero"`
			Base64      []byte          `json:"payloadBase64,omitzero"`
		}{ID: d.MessageID, Type: d.Type, OccurredAt: timestamp(d.EnqueuedAt)}
		if data.Raw {
			e.ContentType, e.Base64 = data.ContentType, data.Body
		} else {
			e.Payload = data.Body
		}
		return e
	})
}

func standardWebhooks(d outbox.Delivery) (Wire, error) {
	if d.HasBytes() {
		return payload(d)
	}
	return object(d, func(data Wire) any {
		return struct {
			Type      string          `json:"type"`
			Timestamp string          `json:"timestamp"`
			Data      json.RawMessage `json:"data"`
		}{d.Type, timestamp(d.EnqueuedAt), data.Body}
	})
}

// object encodes the object that around returns for the payload.
func object(d outbox.Delivery, around func(data Wire) any) (Wire, error) {
	if err := identified(d); err != nil {
		return Wire{}, err
	}
	data, err := payload(d)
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
