package wire

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox"
)

// specVersion is the value of specversion for CloudEvents 1.0.2.
const specVersion = "1.0"

// maxTraceState is the length up to which the W3C asks implementations to propagate a tracestate. A
// longer one is omitted.
const maxTraceState = 512

// CloudEvents returns a format for CloudEvents 1.0.2 in binary mode. The body is the payload.
// [Wire].Attributes contain id, source, specversion, type and time (the enqueue time). They also
// contain the extensions tenantid, partitionkey (the ordering key), traceparent and tracestate if
// the message has them. traceparent and tracestate come from the message headers of the same names
// and are omitted if they are not valid. The content type is the datacontenttype of the event.
//
// source identifies the producer of the events. It is a URI reference, such as
// "https://shop.example" or "/orders". Source and message ID together identify an event. An empty
// or invalid source returns an error that wraps [outbox.ErrInvalid].
//
// A message is rejected permanently if it has no type (code no_type), or if its type, tenant or
// ordering key is not a valid attribute value, for example because of a control character (code
// bad_attribute).
func CloudEvents(source string) (Format, error) {
	if err := checkSource(source); err != nil {
		return nil, err
	}
	return FormatFunc(func(d outbox.Delivery) (Wire, error) {
		e, err := newEvent(source, d)
		if err != nil {
			return Wire{}, err
		}
		w := Wire{Body: e.Data, ContentType: e.DataContentType, Attributes: e.attributes()}
		if e.DataBase64 != nil {
			w.Body, w.Raw = e.DataBase64, true
		}
		return w, nil
	}), nil
}

// StructuredCloudEvents is like [CloudEvents] but uses structured mode: the body is one JSON object
// that contains the whole event, with the payload as "data", or as "data_base64" if it is an
// [outbox.Bytes]. Use it if the protocol has no headers or does not preserve them.
func StructuredCloudEvents(source string) (Format, error) {
	if err := checkSource(source); err != nil {
		return nil, err
	}
	return FormatFunc(func(d outbox.Delivery) (Wire, error) {
		e, err := newEvent(source, d)
		if err != nil {
			return Wire{}, err
		}
		body, err := encode(e)
		if err != nil {
			return Wire{}, err
		}
		return Wire{Body: body, ContentType: CloudEventsJSON}, nil
	}), nil
}

func checkSource(source string) error {
	if _, err := url.Parse(source); source == "" || err != nil || !uriCharacters(source) {
		return fmt.Errorf(
			"%w: CloudEvents: source must be a URI reference, such as "+
				"https://shop.example or /orders", outbox.ErrInvalid,
		)
	}
	return nil
}

// uriCharacters reports whether s contains only characters that RFC 3986 allows. url.Parse accepts
// others as well.
func uriCharacters(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool {
		return r <= ' ' || r > '~' || strings.ContainsRune("\"<>\\^`{|}", r)
	}) < 0
}

// event is a CloudEvent in its JSON format.
type event struct {
	SpecVersion     string          `json:"specversion"`
	ID              string          `json:"id"`
	Source          string          `json:"source"`
	Type            string          `json:"type"`
	Time            string          `json:"time,omitempty"`
	DataContentType string          `json:"datacontenttype"`
	TenantID        string          `json:"tenantid,omitempty"`
	PartitionKey    string          `json:"partitionkey,omitempty"`
	TraceParent     string          `json:"traceparent,omitempty"`
	TraceState      string          `json:"tracestate,omitempty"`
	Data            json.RawMessage `json:"data,omitzero"`
	DataBase64      []byte          `json:"data_base64,omitzero"`
}

func newEvent(source string, d outbox.Delivery) (event, error) {
	if err := identified(d); err != nil {
		return event{}, err
	}
	for _, value := range []string{d.MessageID, d.Type, d.TenantID, d.OrderingKey} {
		if !attributeValue(value) {
			return event{}, refused("bad_attribute")
		}
	}
	data, err := payload(d)
	if err != nil {
		return event{}, err
	}
	e := event{
		SpecVersion: specVersion, ID: d.MessageID, Source: source, Type: d.Type,
		DataContentType: data.ContentType, TenantID: d.TenantID, PartitionKey: d.OrderingKey,
	}
	if data.Raw {
		e.DataBase64 = data.Body
	} else {
		e.Data = data.Body
	}
	if !d.EnqueuedAt.IsZero() {
		e.Time = timestamp(d.EnqueuedAt)
	}
	e.TraceParent, e.TraceState = trace(d.Headers)
	return e, nil
}

// attributes returns the context attributes that are sent as headers. It omits datacontenttype
// because the content type of the protocol replaces it.
func (e event) attributes() map[string]string {
	attributes := map[string]string{
		"specversion": e.SpecVersion, "id": e.ID, "source": e.Source, "type": e.Type,
		"time":     e.Time,
		"tenantid": e.TenantID, "partitionkey": e.PartitionKey, "traceparent": e.TraceParent,
		"tracestate": e.TraceState,
	}
	for name, value := range attributes {
		if value == "" { // omit attributes that are not set
			delete(attributes, name)
		}
	}
	return attributes
}

// attributeValue reports whether s is a valid CloudEvents string: valid Unicode without control
// characters and noncharacters.
func attributeValue(s string) bool {
	return utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool {
		return unicode.IsControl(r) || r&0xfffe == 0xfffe || r >= 0xfdd0 && r <= 0xfdef
	}) < 0
}

var traceParent = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)

// trace returns the W3C trace context from the headers of a message. It omits invalid values,
// because an invalid trace must not prevent the delivery.
func trace(headers map[string]string) (parent, state string) {
	parent = headers["traceparent"]
	const zeroTrace, zeroSpan = "00000000000000000000000000000000", "0000000000000000"
	if !traceParent.MatchString(parent) || parent[:2] == "ff" || parent[3:35] == zeroTrace ||
		parent[36:52] == zeroSpan {
		return "", ""
	}
	state = headers["tracestate"]
	printable := strings.IndexFunc(state, func(r rune) bool { return r < ' ' || r > '~' }) < 0
	if len(state) > maxTraceState || !printable {
		state = ""
	}
	return parent, state
}
