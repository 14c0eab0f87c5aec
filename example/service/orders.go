package main

import (
	"encoding/json"
	"net/mail"
	"regexp"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// Order is a purchase in one of the shops.
type Order struct {
	TenantID    string `json:"-" gorm:"primaryKey"` // the shop
	ID          string `json:"-" gorm:"primaryKey"` // chosen by the caller
	Email       string `json:"email"`               // of the buyer
	Product     string `json:"product"`             // its SKU
	Quantity    int    `json:"quantity"`            // 1 to 1000
	EmailFailed bool   `json:"-"`                   // the confirmation once died or bounced
}

// orderPayload is the data of the email and the webhook. It says nothing about the buyer, so only
// the email has to be found when the buyer asks for erasure.
type orderPayload struct {
	OrderID  string `json:"order_id"`
	Product  string `json:"product"`
	Quantity int    `json:"quantity"`
}

// identifier matches the ID of a shop, an order or a product.
var identifier = regexp.MustCompile(`^[\w-]{1,64}$`)

func (o Order) valid() bool {
	address, err := mail.ParseAddress(o.Email)
	return err == nil && address.Address == o.Email && len(o.Email) <= 254 &&
		identifier.MatchString(o.TenantID) && identifier.MatchString(o.ID) &&
		identifier.MatchString(o.Product) && 1 <= o.Quantity && o.Quantity <= 1000
}

// placeOrder saves an order with its messages. If the order exists, it changes nothing, so callers
// can repeat a request that got no response.
func placeOrder(db *gorm.DB, o Order) error {
	return db.Transaction(func(tx *gorm.DB) error {
		inserted := tx.Clauses(clause.OnConflict{DoNothing: true}).Create(&o)
		if inserted.Error != nil || inserted.RowsAffected == 0 {
			return inserted.Error
		}
		payload := orderPayload{OrderID: o.ID, Product: o.Product, Quantity: o.Quantity}
		_, err := outbox.EnqueueAll(tx, []outbox.Message{{
			Topic: "email", Type: "order_confirmation", TenantID: o.TenantID, Recipient: o.Email,
			IdempotencyKey: "order:" + o.ID + ":confirmation", Payload: payload,
		}, {
			Topic: "webhook", Type: "order.placed", TenantID: o.TenantID,
			IdempotencyKey: "order:" + o.ID + ":placed", Payload: payload,
		}})
		return err
	})
}

// markEmailFailed records that an order's confirmation has died or bounced. A redrive does not
// clear the flag.
func markEmailFailed(tx *gorm.DB, r outbox.Record) error {
	var payload orderPayload
	if err := json.Unmarshal(r.Payload, &payload); err != nil {
		return err
	}
	return tx.Model(&Order{}).Where("tenant_id = ? AND id = ?", r.TenantID, payload.OrderID).
		Update("email_failed", true).Error
}
