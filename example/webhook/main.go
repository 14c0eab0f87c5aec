// Command webhook sends one signed webhook to a local receiver, as docs/webhooks.md describes.
package main

import (
	"context"
	"fmt"
	"log"
	"net/netip"
	"os"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"gorm.io/gorm"
)

func main() {
	transport, err := webhook.New(webhook.Config{
		Secrets: func(context.Context, outbox.Delivery) ([]string, error) {
			return []string{os.Getenv("WEBHOOK_SECRET")}, nil
		},
		// These three allow the local receiver. Omit them in production.
		AllowHTTP:       true,
		Ports:           []int{9000},
		AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
	})
	check(err)

	db, err := gorm.Open(sqlite.Open("file:/shop?vfs=memdb")) // or your own database
	check(err)
	check(db.Use(outbox.Plugin{}))
	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "webhook", Type: "order.placed", Recipient: "http://127.0.0.1:9000/hooks",
			Payload: map[string]any{"order": 7},
		})
		return err
	}))

	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"webhook": transport},
	})
	check(err)
	fmt.Println("sent:", processor.ProcessAll(context.Background()).Sent)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
