package nats_test

import (
	"context"
	"log"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/nats-io/nats.go/jetstream"
)

// receive passes the messages of a stream to handler until ctx is done.
func receive(ctx context.Context, orders jetstream.Consumer, handler outbox.Transport) error {
	handling := context.WithoutCancel(ctx) // buffered messages are handled after ctx is done
	receiving, err := orders.Consume(func(msg jetstream.Msg) {
		if err := nats.Consume(handling, msg, handler, policy.Backoff{}); err != nil {
			d, f := nats.Delivery(msg), policy.FailureOf(err)
			log.Printf("message %q of type %q failed: %s/%s", d.MessageID, d.Type, f.Category, f.Code)
		}
	}, jetstream.PullMaxMessages(10)) // AckWait also runs for buffered messages
	if err != nil {
		return err
	}
	<-ctx.Done()
	receiving.Drain() // finishes buffered messages
	<-receiving.Closed()
	return nil
}

func ExampleConsume() {
	_ = receive // run it with an outbox.Mux of the handlers
}
