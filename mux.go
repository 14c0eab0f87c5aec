package outbox

import (
	"context"
	"fmt"

	"github.com/gorm-outbox/outbox/policy"
)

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
	if isNil(t) {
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
	var found problems
	m := &mux{byRoute: map[route]Transport{}}
	for _, h := range handlers {
		switch {
		case h.transport == nil:
			found.addf("%v is nil", h)
		case h.fallback && m.fallback != nil, m.byRoute[h.route] != nil:
			found.addf("%v is given twice; keep one", h)
		case h.fallback:
			m.fallback = h.transport
		default:
			m.byRoute[h.route] = h.transport
		}
	}
	if len(handlers) == 0 {
		found.addf("no handlers are given")
	}
	if err := found.err("Mux"); err != nil {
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
