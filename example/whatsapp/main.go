// Command whatsapp sends one template through Meta's API, as docs/whatsapp.md describes.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"gorm.io/gorm"
)

func credentials(_ context.Context, tenantID string) (*whatsapp.Credentials, error) {
	return &whatsapp.Credentials{
		PhoneNumberID: os.Getenv("WHATSAPP_NUMBER_ID"), Token: os.Getenv("WHATSAPP_TOKEN"),
	}, nil
}

func params(context.Context, outbox.Delivery) (whatsapp.Template, error) {
	return whatsapp.Template{Language: "en_US"}, nil
}

func main() {
	sender, err := whatsapp.Cloud(whatsapp.CloudConfig{
		BaseURL: whatsapp.MetaURL, Auth: whatsapp.AuthBearer,
	})
	check(err)
	transport, err := whatsapp.New(whatsapp.Config{
		Credentials: credentials, Params: params, Sender: sender,
	})
	check(err)

	db, err := gorm.Open(sqlite.Open("file:/shop?vfs=memdb")) // or your own database
	check(err)
	check(db.Use(outbox.Plugin{}))
	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "whatsapp", Type: "hello_world", Recipient: os.Getenv("WHATSAPP_TO"),
		})
		return err
	}))

	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"whatsapp": transport},
	})
	check(err)
	fmt.Println("sent:", processor.ProcessAll(context.Background()).Sent)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
