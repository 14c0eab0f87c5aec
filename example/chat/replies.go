package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// Customer is a person who has written to us.
type Customer struct {
	ID    int64  // primary key
	Phone string `gorm:"size:150;uniqueIndex"` // or a user ID, if the number is hidden
}

type event struct {
	Messages []reply
	Statuses []struct{ ID, Status string }
}

type reply struct {
	ID, From    string
	UserID      string `json:"from_user_id"`
	Text        struct{ Body string }
	Interactive struct {
		Button struct{ Title string } `json:"button_reply"`
	}
}

// replyHandler responds only after the commit, and with 500 after an error, so that Meta retries.
func replyHandler(db *gorm.DB) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Entry []struct{ Changes []struct{ Value event } }
		}
		err := json.NewDecoder(r.Body).Decode(&body)
		for _, entry := range body.Entry {
			for _, change := range entry.Changes {
				if err == nil {
					err = receive(db.WithContext(r.Context()), change.Value)
				}
			}
		}
		if err != nil {
			log.Printf("a webhook failed: %T", err) // its text may quote a customer
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
}

func receive(db *gorm.DB, e event) error {
	for _, m := range e.Messages {
		if err := answerOnce(db, m); err != nil {
			return err
		}
	}
	for _, s := range e.Statuses {
		if s.Status != "read" {
			continue
		}
		var chat Chat
		err := findChat(db, &chat, s.ID)
		if err == nil {
			err = db.Model(&chat).Update("status", s.Status).Error
		}
		if err != nil && !errors.Is(err, gorm.ErrRecordNotFound) {
			return err
		}
	}
	return nil
}

func answerOnce(db *gorm.DB, m reply) error {
	return db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.ConsumeOnce(tx, "chat", m.ID,
			func(tx *gorm.DB) error { return answer(tx, m) })
		return err
	})
}

var menu = json.RawMessage(`{"type": "interactive", "interactive": {
	"type": "button", "body": {"text": "How can we help?"}, "action": {"buttons": [
		{"type": "reply", "reply": {"id": "track", "title": "Track my order"}},
		{"type": "reply", "reply": {"id": "return", "title": "Return an item"}}]}}}`)

func answer(tx *gorm.DB, m reply) error {
	c, err := lockCustomer(tx, m)
	if err != nil {
		return err
	}
	said := cmp.Or(m.Text.Body, m.Interactive.Button.Title, "your message")
	for _, request := range []any{fmt.Sprintf("We received: %.100s", said), menu} {
		if err := enqueueChat(tx, &Chat{CustomerID: c.ID, Phone: c.Phone}, request); err != nil {
			return err
		}
	}
	return nil
}

// lockCustomer keeps the answers to concurrent webhooks from interleaving.
func lockCustomer(tx *gorm.DB, m reply) (c Customer, err error) {
	phone := "+" + m.From // Meta omits the sign
	if m.From == "" {
		phone = m.UserID
	}
	err = tx.Clauses(clause.OnConflict{DoNothing: true}).Create(&Customer{Phone: phone}).Error
	if err == nil {
		err = tx.Clauses(clause.Locking{Strength: "UPDATE"}).Take(&c, "phone = ?", phone).Error
	}
	return c, err
}
