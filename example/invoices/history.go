package invoices

import (
	"fmt"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

func emailsTo(c Customer) outbox.Filter {
	return outbox.Filter{TenantID: c.TenantID, Topic: "email", Recipient: fmt.Sprint(c.ID)}
}

// History returns the emails that were sent to a customer, starting with the last one enqueued.
func History(db *gorm.DB, c Customer) (sent []outbox.Record, err error) {
	o := outbox.ListOptions{Filter: emailsTo(c), Reveal: true}
	o.Filter.Statuses = []outbox.Status{outbox.StatusSent}
	for {
		page, err := outbox.List(db, o)
		if err != nil || len(page) == 0 {
			return sent, err
		}
		sent, o.After = append(sent, page...), page[len(page)-1]
	}
}
