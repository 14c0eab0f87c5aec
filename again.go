package outbox

import (
	"cmp"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// SendAgain sends messages once more that the provider has accepted, and returns their number. Use
// it if a message never arrived, or if its content was wrong. The recipient may get it twice: the
// provider accepted the first, and cannot recognize the second as a repeat.
//
// Each message is enqueued as a copy, with a new MessageID and ProviderKey and all attempts. The
// CopyID of the old record and Replaces of the new one connect the two. The idempotency key stays
// with the old record. The copies are due at once or at o.Rate per second.
//
// SendAgain only changes sent messages. It leaves out those that have expired or that [Redact] has
// emptied. It also leaves out those that have a copy, and the copies themselves, so that it can be
// repeated after an interrupt. To send a copy again, select it by IDs or MessageID. A filter with
// All is refused. SendAgain works in short transactions of its own, and counts records as [Purge]
// does.
func SendAgain(db *gorm.DB, o RedriveOptions) (int64, error) { return Plugin{}.SendAgain(db, o) }

// SendAgain is like the function [SendAgain], for the plugin's table.
func (p Plugin) SendAgain(db *gorm.DB, o RedriveOptions) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	selection, err := in.sentSelection(db, o)
	if err != nil {
		return 0, err
	}
	bulk := store.Bulk{Limit: o.Filter.Limit, DryRun: o.DryRun, Progress: o.Progress}
	n, err := in.store.SendAgain(db, selection, o.Rate, bulk, func(r *store.Row) error {
		id, err := uuid.NewV7()
		r.MessageID = id.String()
		r.Recipient = cmp.Or(o.NewRecipient, r.Recipient)
		return err
	})
	if n > 0 && !o.DryRun {
		in.notify(db)
	}
	return n, wrap("send again", err)
}

func (in *installation) sentSelection(db *gorm.DB, o RedriveOptions) (store.Filter, error) {
	sent := func(s Status) bool { return s == StatusSent }
	if err := o.Filter.onlyStatuses("SendAgain copies sent records", sent); err != nil {
		return store.Filter{}, err
	}
	if o.Filter.All {
		return store.Filter{}, invalid("send again: All would repeat every message; select some")
	}
	if f := o.Filter; o.NewRecipient != "" && f.IDs == nil && f.MessageID+f.Recipient == "" {
		return store.Filter{}, invalid(
			"send again: a new recipient needs messages that are selected by id or by recipient")
	}
	selection, err := in.selection(o.Filter)
	if err == nil {
		err = checkText("NewRecipient", o.NewRecipient, maxRecipient)
	}
	if err == nil {
		err = checkRate("send again: Rate", o.Rate)
	}
	if err == nil {
		err = ownTransactions(db)
	}
	return selection, err
}
