package main

import (
	"context"
	"errors"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// OptOut is a customer who wants no emails.
type OptOut struct {
	Customer string `gorm:"primaryKey"` // Order.Customer
}

// optedOut returns a function that gives the reason not to send an email, or an empty text. The
// processor calls it before each attempt.
func optedOut(db *gorm.DB) func(context.Context, outbox.Delivery) (string, error) {
	return func(ctx context.Context, d outbox.Delivery) (reason string, err error) {
		var found int64
		// A replica may not have the opt-out yet. Without dbresolver, leave out the clause.
		err = db.WithContext(ctx).Clauses(dbresolver.Write).Model(&OptOut{}).
			Where("customer = ?", d.Recipient).Count(&found).Error
		if err != nil {
			return "", err
		}
		if found > 0 {
			return "opted_out", nil
		}
		return "", nil
	}
}

func (t *tour) optOut(ctx context.Context) error {
	order := Order{Tenant: "south", Customer: "alan@example.com", Product: "tea", Quantity: 1}
	if err := t.shop.Place(ctx, &order); err != nil {
		return err
	}
	if err := t.db.WithContext(ctx).Create(&OptOut{Customer: order.Customer}).Error; err != nil {
		return err
	}
	say("app", "places order %d; its customer opts out of emails before one is sent", order.ID)
	summary := t.round(ctx)
	records, err := t.show(ctx)
	return errors.Join(err,
		same("suppressed", summary.Suppressed, 1),
		same("records", states(records), "sent rejected"),
		same("mails", t.mail.Count(withSubject(subjectConfirmation, order.ID)), 0),
	)
}
