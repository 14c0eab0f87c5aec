// Command email sends one email through a local SMTP server, as docs/email.md describes.
package main

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"log"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"gorm.io/gorm"
)

//go:embed templates
var files embed.FS

func main() {
	templates, err := fs.Sub(files, "templates")
	check(err)
	render, err := email.Templates(templates)
	check(err)
	sender, err := smtp.New(smtp.Config{Host: "127.0.0.1", Port: 1025, TLS: smtp.NoTLS})
	check(err)
	defer sender.Close()
	transport, err := email.New(email.Config{
		From: "Shop <hello@shop.example>", Render: render, Sender: sender,
	})
	check(err)

	db, err := gorm.Open(sqlite.Open("file:/shop?vfs=memdb")) // or your own database
	check(err)
	check(db.Use(outbox.Plugin{}))
	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "welcome", Recipient: "ada@example.com",
			Payload: map[string]any{"name": "Ada"},
		})
		return err
	}))

	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": transport},
	})
	check(err)
	fmt.Println("sent:", processor.ProcessAll(context.Background()).Sent)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
