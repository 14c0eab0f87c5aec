package outbox_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// Account enqueues a message in a hook. The payload has only what the message needs.
type Account struct {
	ID           int64
	Email        string
	PasswordHash string
}

func (a *Account) AfterCreate(tx *gorm.DB) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "email", Type: "welcome", Recipient: a.Email, Payload: map[string]any{"id": a.ID},
	})
	return err
}

// A hook of a model runs in the transaction in which GORM writes the model.
func ExampleEnqueue_hook() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.AutoMigrate(&Account{})

	_ = db.Create(&Account{Email: "ana@example.com"})

	records, _ := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}, Reveal: true})
	fmt.Println(records[0].Type, records[0].Recipient, records[0].Payload)
	// Output: welcome ana@example.com {"id":1}
}

// Invoice declares its messages: an event when it is new, and a mail when it is paid.
type Invoice struct {
	ID       int64
	Customer string
	Paid     bool
}

func (i *Invoice) OutboxMessages(
	_ context.Context, change outbox.Change,
) ([]outbox.Message, error) {
	payload := map[string]any{"invoice": i.ID}
	switch {
	case change.Op == outbox.OpCreate:
		return []outbox.Message{{Topic: "events", Type: "invoice.created", Payload: payload}}, nil
	case slices.Contains(change.Columns, "paid") && i.Paid:
		return []outbox.Message{{
			Topic: "email", Type: "receipt", Recipient: i.Customer, Payload: payload,
			IdempotencyKey: fmt.Sprintf("receipt:%d", i.ID),
		}}, nil
	}
	return nil, nil
}

var _ outbox.Declarer = (*Invoice)(nil)

func (*Invoice) DeclaresMessages(change outbox.Change) bool {
	return change.Op == outbox.OpCreate || slices.Contains(change.Columns, "paid")
}

// GORM writes the messages in the transaction in which it writes the model.
func ExampleDeclarer() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.AutoMigrate(&Invoice{})

	invoice := Invoice{Customer: "ana@example.com"}
	_ = db.Create(&invoice)
	_ = db.Model(&invoice).Update("paid", true)
	_ = db.Save(&invoice) // writes all columns: the key prevents a second receipt

	records, _ := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}, Reveal: true})
	for _, r := range records {
		fmt.Println(r.Topic, r.Type, r.Recipient)
	}
	// Unordered output:
	// events invoice.created
	// email receipt ana@example.com
}
