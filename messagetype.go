package outbox

import (
	"context"
	"errors"
	"reflect"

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
	if d.MessageID == "" || checkText("id", d.MessageID, maxName) != nil ||
		checkText("tenant", d.TenantID, maxName) != nil {
		return &policy.Failure{Category: policy.CategoryPayload, Code: "bad_id"}
	}
	return nil
}
