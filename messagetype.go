package outbox

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// MessageType connects the producers and the consumers of one type of message: both use T, the Go
// type of its payload. [Define] returns one.
type MessageType[T any] struct {
	Topic string // topic of the messages
	Type  string // their type, which should change with the meaning of T
}

// Define returns the message type with this topic and type. Both have the limits of [Message]. It
// is usually stored in a package variable that producers and consumers share. T is a type that
// encoding/json can decode. If it is a pointer, handlers can get a nil one:
//
//	var OrderPlaced = outbox.Define[OrderPlacedV1]("orders", "order_placed.v1")
func Define[T any](topic, messageType string) MessageType[T] {
	return MessageType[T]{Topic: topic, Type: messageType}
}

// Enqueue writes a message with the payload v in tx, as the function [Enqueue] does. If T has a
// method Validate() error, v must pass it. rest is at most one Message with the other fields, such
// as the Recipient or the OrderingKey:
//
//	OrderPlaced.Enqueue(tx, placed, outbox.Message{OrderingKey: "order:42"})
func (t MessageType[T]) Enqueue(tx *gorm.DB, v T, rest ...Message) (Receipt, error) {
	return Enqueue(tx, t.Message(v, rest...))
}

// Message returns the message that the method Enqueue writes, for [EnqueueAll] and for the methods
// of a [Plugin]. If rest is invalid, because it has more than one Message or sets the Topic, Type
// or Payload, the functions that write the message return [ErrInvalid].
func (t MessageType[T]) Message(v T, rest ...Message) Message {
	var m Message
	if len(rest) > 0 {
		m = rest[0]
	}
	misused := len(rest) > 1 || m.Topic != "" || m.Type != "" || m.Payload != nil
	m.Topic = t.Topic
	m.Type = t.Type
	m.Payload = v
	_, validates := any(&v).(validator)
	switch {
	case misused:
		m.Payload = misusedRest{}
	case validates || reflect.TypeFor[T]().Kind() == reflect.Struct:
		m.Payload = &v // Validate or the MarshalJSON of a field may have a pointer receiver
	}
	return m
}

// Handle returns a handler that decodes the payload and calls fn, as the function [Handle] does.
// Pass it to [Mux], or use it as the transport of a topic that has only this type.
func (t MessageType[T]) Handle(fn func(ctx context.Context, v T, d Delivery) error) Handler {
	h := Handler{route: route{t.Topic, t.Type}}
	if fn != nil {
		h.transport = Handle(fn)
	}
	return h
}

// misusedRest is the payload of a message that a wrong rest was passed for.
type misusedRest struct{}

func (misusedRest) Validate() error {
	return errors.New("pass the MessageType at most one Message, without Topic, Type and Payload")
}

// Consume is like Handle, for handlers that change the database: it calls fn in a transaction of
// db, and only once for each message, as [ConsumeOnceFor] does for the consumer and the tenant of
// the message. What fn changes with tx is committed together with the marker of the message:
//
//	outbox.Mux(OrderPlaced.Consume(db, "warehouse", reserve))
//
// A message whose id is missing, or whose id or tenant cannot be stored, is rejected with the
// category payload and the code bad_id.
func (t MessageType[T]) Consume(
	db *gorm.DB, consumer string, fn func(tx *gorm.DB, v T, d Delivery) error,
) Handler {
	if db == nil || fn == nil {
		return t.Handle(nil)
	}
	return t.Handle(func(ctx context.Context, v T, d Delivery) error {
		if err := checkIdentity(d); err != nil {
			return err
		}
		return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			_, err := ConsumeOnceFor(tx, d.TenantID, consumer, d.MessageID,
				func(tx *gorm.DB) error { return fn(tx, v, d) })
			return err
		})
	})
}

// checkIdentity returns the failure of a message for which no marker can be stored.
func checkIdentity(d Delivery) error {
	if lacksHeaders(d) {
		return missingHeaders()
	}
	if d.MessageID == "" || check.Text("id", d.MessageID, maxName) != nil ||
		check.Text("tenant", d.TenantID, maxName) != nil {
		return &policy.Failure{Category: policy.CategoryPayload, Code: "bad_id"}
	}
	return nil
}

// Handler delivers the messages of one type; see [MessageType.Handle]. It is a [Transport] that
// ends messages of other types as [Mux] does.
type Handler struct {
	route     route
	fallback  bool      // it is for the types without a handler, and has no route
	transport Transport // nil: the handler is invalid
}

// route selects a handler.
type route struct{ topic, messageType string }

// Fallback returns the handler that a [Mux] uses for messages of unknown types.
func Fallback(t Transport) Handler {
	if check.IsNil(t) {
		t = nil
	}
	return Handler{fallback: true, transport: t}
}

// Mux returns a transport that passes each message to the handler of its topic and type. It can
// serve several topics.
//
// A message of an unknown type is passed to the [Fallback]. Without one, it ends as rejected, with
// the category payload and the code unknown_type. Once a worker with its handler runs, [Redrive]
// sends it. If workers may meet types that only newer workers know, pass a Fallback that returns a
// transient error.
//
// A message from a broker that lacks the outbox's headers is not rejected, because the fault is in
// the set-up of the producer or the subscription. Its failure is transient and has the code
// missing_headers.
//
// Mux returns [ErrInvalid] if a type has two handlers or a handler is nil. [NewProcessor] refuses a
// Mux for a topic without a handler.
func Mux(handlers ...Handler) (Transport, error) {
	var found check.Problems
	m := &mux{byRoute: map[route]Transport{}}
	for _, h := range handlers {
		switch {
		case h.transport == nil:
			found.Addf("%v is nil", h)
		case h.fallback && m.fallback != nil, m.byRoute[h.route] != nil:
			found.Addf("%v is given twice; keep one", h)
		case h.fallback:
			m.fallback = h.transport
		default:
			m.byRoute[h.route] = h.transport
		}
	}
	if len(handlers) == 0 {
		found.Addf("no handlers are given")
	}
	if err := found.Err("Mux"); err != nil {
		return nil, err
	}
	return m, nil
}

// String names the handler in errors.
func (h Handler) String() string {
	if h.fallback {
		return "the Fallback"
	}
	return fmt.Sprintf("the handler of type %q of topic %q", h.route.messageType, h.route.topic)
}

// Send calls the function of the handler.
func (h Handler) Send(ctx context.Context, d Delivery) (string, error) {
	if !h.fallback && h.route != (route{d.Topic, d.Type}) {
		return "", unhandled(d, h.serves(d.Topic))
	}
	return h.transport.Send(ctx, d)
}

func (h Handler) serves(topic string) bool {
	return h.transport != nil && (h.fallback || h.route.topic == topic)
}

type mux struct {
	byRoute  map[route]Transport
	fallback Transport // nil: unknown types are rejected
}

// Send passes a message to its handler.
func (m *mux) Send(ctx context.Context, d Delivery) (string, error) {
	if handler, known := m.byRoute[route{d.Topic, d.Type}]; known {
		return handler.Send(ctx, d)
	}
	if m.fallback != nil {
		return m.fallback.Send(ctx, d)
	}
	return "", unhandled(d, m.serves(d.Topic))
}

func (m *mux) serves(topic string) bool {
	for r := range m.byRoute {
		if r.topic == topic {
			return true
		}
	}
	return m.fallback != nil
}

// serves reports whether a transport, or the one inside a [Limit], has a handler for the topic.
// Transports other than a Mux and a Handler serve every topic.
func serves(t Transport, topic string) bool {
	if l, ok := t.(*limited); ok {
		return serves(l.transport, topic)
	}
	m, ok := t.(interface{ serves(topic string) bool })
	return !ok || m.serves(topic)
}

// topicHeader is the header in which the transports for brokers send the topic. Without it, a
// consumer can only guess the topic from the subject or the routing key.
const topicHeader = "outbox-topic"

// unhandled returns the failure of a message that has no handler. served reports whether its topic
// has handlers for other types.
func unhandled(d Delivery, served bool) error {
	if lacksHeaders(d) || !served && d.Headers[topicHeader] == "" {
		return missingHeaders()
	}
	return &policy.Failure{Category: policy.CategoryPayload, Code: "unknown_type"}
}

// lacksHeaders reports whether a message has lost its headers on the way to a consumer.
func lacksHeaders(d Delivery) bool { return d.MessageID == "" && d.Type == "" }

func missingHeaders() error {
	return &policy.Failure{
		Category: policy.CategoryPayload, Code: "missing_headers", Class: policy.Transient,
	}
}
