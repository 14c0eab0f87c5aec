package main

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/email"
	"gorm.io/gorm"
)

// User is an account. No two have the same address.
type User struct {
	ID    int64  // the primary key
	Email string `gorm:"size:254;uniqueIndex"` // without a display name
	Name  string // for the greeting
}

// LoginCode is valid until it expires, even if the user has asked for another, so the emails may
// arrive in any order. If a new code voids the old one, follow example/reset instead.
type LoginCode struct {
	ID        int64     // the primary key
	UserID    int64     // whom the code logs in
	Code      string    // the secret
	ExpiresAt time.Time // when the code stops working
}

type app struct{ db *gorm.DB }

// signUp creates a user, who commits together with the welcome.
func (a *app) signUp(ctx context.Context, user *User) error {
	welcome := email.Message{Subject: "Welcome", Text: "Hello " + user.Name} // or HTML
	return a.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(user).Error; err != nil {
			return err
		}
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "welcome", Recipient: user.Email, Payload: welcome,
		})
		return err
	})
}

// requestLoginCode stores a code and enqueues its email. It ignores an unknown address.
func (a *app) requestLoginCode(ctx context.Context, address string) error {
	return a.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		var user User
		if err := tx.Find(&user, "email = ?", address).Error; err != nil || user.ID == 0 {
			return err
		}
		code := LoginCode{
			UserID: user.ID, Code: rand.Text(), ExpiresAt: time.Now().Add(10 * time.Minute),
		}
		message := email.Message{Subject: "Your login code", Text: code.Code}
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "login_code", Recipient: user.Email, Payload: message,
			ExpiresAt: code.ExpiresAt,
		})
		if err != nil {
			return err
		}
		return tx.Create(&code).Error // if this fails, the email is rolled back
	})
}

// contact forwards a question. It changes no data, so the email has a transaction of its own.
func (a *app) contact(ctx context.Context, address, text string) error {
	question := email.Message{Subject: "A question", Text: text, ReplyTo: address}
	return a.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "contact", Recipient: "help@shop.example", Payload: question,
		})
		return err
	})
}
