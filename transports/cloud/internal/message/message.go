// Package message translates between deliveries and the messages of cloud providers.
package message

import (
	"fmt"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud"
	"github.com/gorm-outbox/outbox/transports/wire"
)

const contentType = "content-type"

// FormatOf returns f, or the default. The providers define no binary mode for CloudEvents.
func FormatOf(f wire.Format) (wire.Format, error) {
	if f == nil {
		return wire.Payload, nil
	}
	sample := outbox.Delivery{MessageID: "id", Type: "type", Payload: []byte("null")}
	if w, err := f.Encode(sample); err == nil && len(w.Attributes) > 0 {
		return nil, fmt.Errorf("%w: Format is CloudEvents in binary mode, which this provider "+
			"does not support: use wire.StructuredCloudEvents", outbox.ErrInvalid)
	}
	return f, nil
}

// Encode returns the body and the attributes of a message. It refuses a header whose name is not
// allowed. The body is text unless the attributes have [wire.HeaderBytes].
func Encode(
	f wire.Format, d outbox.Delivery, allowed func(name string) bool,
) (body []byte, attributes map[string]string, err error) {
	w, err := wire.Encode(f, d)
	if err != nil {
		return nil, nil, err
	}
	if d.MessageID == "" || d.ProviderKey == "" || len(w.Attributes) > 0 ||
		!w.Raw && !utf8.Valid(w.Body) {
		return nil, nil, Rejected("bad_message")
	}
	attributes = map[string]string{}
	for name, value := range w.Headers(d.Headers) {
		if !allowed(name) {
			return nil, nil, Rejected("bad_header")
		}
		attributes[name] = value
	}
	attributes[cloud.HeaderMessageID] = d.MessageID
	attributes[cloud.HeaderTopic] = d.Topic
	attributes[cloud.HeaderType] = d.Type
	attributes[cloud.HeaderTenant] = d.TenantID
	attributes[contentType] = w.ContentType
	for name, value := range attributes {
		if !utf8.ValidString(value) {
			return nil, nil, Rejected("bad_header")
		}
		if value == "" {
			delete(attributes, name)
		}
	}
	return w.Body, attributes, nil
}

// Delivery is the reverse of Encode with the default format.
func Delivery(body []byte, attributes map[string]string) outbox.Delivery {
	return outbox.Delivery{
		Topic: attributes[cloud.HeaderTopic], Type: attributes[cloud.HeaderType],
		MessageID: attributes[cloud.HeaderMessageID], TenantID: attributes[cloud.HeaderTenant],
		Payload: wire.Restore(body, attributes), Headers: attributes, Attempt: 1,
	}
}

// Rejected returns the failure for a message that the provider never accepts.
func Rejected(code string) error {
	return &policy.Failure{Category: policy.CategoryRejected, Code: code, Unattempted: true}
}
