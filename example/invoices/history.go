package invoices

import (
	"fmt"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// emailsTo selects a customer's emails, whichever addresses they went to.
func emailsTo(c Customer) outbox.Filter {
	return outbox.Filter{
		TenantID:  c.TenantID,
		Topic:     "email",
		Recipient: fmt.Sprint(c.ID),
	}
}

// History returns the emails that were sent to a customer, starting with the last one enqueued.
// c needs its ID and its TenantID.
func History(db *gorm.DB, c Customer) ([]outbox.Record, error) {
	if c.TenantID == "" {
		return nil, errNoTenant
	}

	options := outbox.ListOptions{Filter: emailsTo(c), Reveal: true}
	options.Filter.Statuses = []outbox.Status{outbox.StatusSent}

	var sent []outbox.Record
	for {
		page, err := outbox.List(db, options)
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			return sent, nil
		}
		sent = append(sent, page...)
		options.After = page[len(page)-1]
	}
}
