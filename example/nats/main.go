// Command nats publishes one event to a local NATS server, as docs/brokers.md describes.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	outboxnats "github.com/gorm-outbox/outbox/transports/nats"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"gorm.io/gorm"
)

func main() {
	ctx := context.Background()
	conn, err := nats.Connect("nats://127.0.0.1:4222",
		nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort())
	check(err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	check(err)
	stream, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.>"}, Duplicates: time.Hour,
	})
	check(err)
	transport, err := outboxnats.New(outboxnats.Config{JetStream: js})
	check(err)

	db, err := gorm.Open(sqlite.Open("file:/shop?vfs=memdb")) // or your own database
	check(err)
	check(db.Use(outbox.Plugin{}))
	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "orders", Type: "placed", Payload: map[string]any{"order": 7},
		})
		return err
	}))

	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"orders": transport},
	})
	check(err)
	fmt.Println("sent:", processor.ProcessAll(ctx).Sent)

	stored, err := stream.GetLastMsgForSubject(ctx, "orders.>")
	check(err)
	fmt.Printf("%s %s\n", stored.Subject, stored.Data)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
