package nats

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/nats-io/nats.go/jetstream"
)

// Delivery returns a message of a [Transport] as its receiver needs it, with the payload as it was
// sent. If an earlier release sent it without [HeaderTopic], the Topic is the subject without the
// type.
func Delivery(msg jetstream.Msg) outbox.Delivery {
	header := msg.Headers()
	d := outbox.Delivery{
		MessageID: header.Get(HeaderMessageID), Type: header.Get(HeaderType),
		TenantID: header.Get(HeaderTenant), ProviderKey: header.Get(jetstream.MsgIDHeader),
		Payload: msg.Data(), Headers: map[string]string{}, Attempt: 1,
	}
	d.Topic = cmp.Or(header.Get(HeaderTopic), strings.TrimSuffix(msg.Subject(), "."+d.Type))
	for name := range header {
		d.Headers[name] = header.Get(name)
	}
	if about, err := msg.Metadata(); err == nil {
		d.Attempt = int(min(about.NumDelivered, math.MaxInt32))
		d.EnqueuedAt = about.Timestamp
	}
	return d
}

// Consume passes a message to handler, which is usually an [outbox.Mux], and answers the server:
//
//   - Without an error, it acknowledges the message.
//   - After a permanent [policy.Failure], such as an unknown type or a payload that does not
//     decode, it terminates the message, so that the server never sends it again.
//   - After any other error, the server sends the message again, after the delays that b sets.
//     Zero: 30 s, doubling up to 6 h.
//
// It returns the error of handler, for the log, or else that of the answer. If the answer is lost,
// the server sends the message again, so handlers must recognise it, as MessageType.Consume does.
// Set the AckWait of the consumer to more than the handler takes.
//
// The server sends later messages while one waits for its retry. To keep the order of ordering
// keys, set the MaxAckPending of the consumer to 1.
func Consume(
	ctx context.Context, msg jetstream.Msg, handler outbox.Transport, b policy.Backoff,
) error {
	d := Delivery(msg)
	_, err := handler.Send(ctx, d)
	var answer error
	switch out := policy.Settle(err, d.Attempt, math.MaxInt, b, rand.Float64()); out.Status {
	case policy.StatusSent:
		answer = msg.Ack()
	case policy.StatusRejected:
		answer = msg.Term()
	default:
		answer = msg.NakWithDelay(out.Delay)
	}
	if err != nil {
		return err
	}
	return answer
}
