package outbox

import (
	"net/mail"
	"strings"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// Redact deletes the content of messages, for example because a person asks for it, and returns
// their number. It deletes recipient, payload, headers, error text and the provider's id. The
// record stays as proof that there was a message, with its own ids and keys, its times and its
// attempts, and RedactedAt is set. To delete the records too, use [Purge].
//
// A Recipient that is an e-mail address matches in any case and with any display name. A filter
// with ids or an idempotency key also selects the copies that [SendAgain] has made. A filter with
// All is refused.
//
// Without its content, a message cannot be sent. Redact therefore cancels pending, rejected and
// failed messages. A cancelled message would give up its idempotency key, so one with a key ends as
// rejected instead, with the category suppressed and the code redacted.
//
// Redact waits for records that other transactions have locked. It leaves out messages that are
// being sent: check with [Remaining], and repeat the call when they have ended.
//
// Redact works in short transactions of its own, and counts records as [Purge] does. The database
// keeps the old content until it has cleaned up, and archives and backups keep it.
func Redact(db *gorm.DB, o CancelOptions) (int64, error) { return Plugin{}.Redact(db, o) }

// Redact is like the function [Redact], for the plugin's table.
func (p Plugin) Redact(db *gorm.DB, o CancelOptions) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	if o.Filter.All {
		return 0, invalid("redact: All would empty every message; select some")
	}
	ended := func(s Status) bool { return s != StatusProcessing }
	if err := o.Filter.onlyStatuses("Redact leaves out what is being sent", ended); err != nil {
		return 0, err
	}
	selection, err := in.personal(o.Filter)
	if err == nil {
		err = ownTransactions(db)
	}
	if err != nil {
		return 0, err
	}
	n, err := in.store.Redact(db, selection, store.Bulk{
		Limit: o.Filter.Limit, DryRun: o.DryRun, Progress: o.Progress,
	})
	return n, wrap("redact", err)
}

// personal is like selection, for functions that delete a person's data.
func (in *installation) personal(f Filter) (store.Filter, error) {
	selection, err := in.selection(f)
	if address, err := mail.ParseAddress(f.Recipient); err == nil {
		selection.Mailbox = address.Address
	}
	return selection, err
}

// Remainder counts messages that still have their content, by the reason. In JSON, its fields have
// lower-case names.
type Remainder struct {
	// Sending counts messages that a worker has claimed. Neither Redact nor Purge changes them.
	Sending int64 `json:"sending"`
	// Pending counts messages that wait. Purge never deletes them.
	Pending int64 `json:"pending"`
	// Ended counts messages that have ended. Purge leaves those that are locked or block a key.
	Ended int64 `json:"ended"`
}

// Total returns the number of all remaining messages.
func (r Remainder) Total() int64 { return r.Sending + r.Pending + r.Ended }

// Remaining counts the messages that a filter selects, as it does for [Redact], and that still have
// their content. After Redact or [Purge], a Total of zero means that the deletion is complete. The
// Limit of the filter is ignored. An invalid filter causes an [ErrInvalid].
func Remaining(db *gorm.DB, f Filter) (Remainder, error) { return Plugin{}.Remaining(db, f) }

// Remaining is like the function [Remaining], for the plugin's table.
func (p Plugin) Remaining(db *gorm.DB, f Filter) (r Remainder, err error) {
	in, err := p.find(db)
	if err != nil {
		return r, err
	}
	selection, err := in.personal(f)
	if err != nil {
		return r, err
	}
	counts, err := in.store.Remaining(db, selection)
	for status, n := range counts {
		switch status {
		case StatusProcessing:
			r.Sending += n
		case StatusPending:
			r.Pending += n
		default:
			r.Ended += n
		}
	}
	return r, wrap("count remaining", err)
}

// Masked returns the record for a viewer who may not see recipients. It replaces an ExternalID that
// is known to contain the recipient with "(hidden)": WhatsApp encodes the phone number in its ids.
// The other fields are unchanged, so read the record without Reveal.
func (r Record) Masked() Record {
	if strings.HasPrefix(valueOf(r.ExternalID), "wamid.") {
		masked := hidden
		r.ExternalID = &masked
	}
	return r
}
