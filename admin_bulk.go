package outbox

import (
	"cmp"
	"net/mail"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// maxChunk is the maximum of PurgeOptions.ChunkSize.
const maxChunk = 10000

// PurgeOptions selects the records that [Purge] deletes. Either Before or OlderThan is required.
// Pending and processing records are never deleted.
type PurgeOptions struct {
	Before    time.Time     // records that ended before this time
	OlderThan time.Duration // or records that ended longer ago than this, by the database clock
	Filter    Filter        // only these records; zero: all. Its Limit is the maximum number
	DryRun    bool          // count the records without deleting them
	ChunkSize int           // records examined per statement, 1 to 10,000; zero: 1000

	// Progress is called after each chunk, with the number of records deleted so far. Nil: it is
	// not called.
	Progress func(done int64)
}

// Purge deletes records that ended before a given time, and returns their number. Their idempotency
// keys can then be used again. Messages that block their ordering key are kept. A Recipient
// matches as it does for [Redact].
//
// Purge works in short transactions of its own, with pauses that leave the database to the
// processors. It stops when the context of the handle ends. Records deleted by then stay deleted
// and are counted. Only the statement that the context interrupted is not counted, although the
// database may still complete it.
func Purge(db *gorm.DB, o PurgeOptions) (int64, error) {
	return Plugin{}.Purge(db, o)
}

// Purge is like the function [Purge], for the plugin's table.
func (p Plugin) Purge(db *gorm.DB, o PurgeOptions) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	return in.purge(db, o)
}

func (in *installation) purge(db *gorm.DB, o PurgeOptions) (int64, error) {
	selection, err := in.purgeSelection(db, &o)
	if err != nil {
		return 0, err
	}
	cutoff := o.Before
	if cutoff.IsZero() {
		if cutoff, err = in.store.Clock(db, -o.OlderThan); err != nil {
			return 0, wrap("read the clock", err)
		}
	}
	n, err := in.store.Purge(
		db, selection, cutoff, o.ChunkSize,
		store.Bulk{Limit: o.Filter.Limit, DryRun: o.DryRun, Progress: o.Progress},
	)
	return n, wrap("purge", err)
}

// purgeSelection validates the options and sets the default chunk size.
func (in *installation) purgeSelection(db *gorm.DB, o *PurgeOptions) (store.Filter, error) {
	found := check.Problems{}
	f := o.Filter
	setDefault(&o.ChunkSize, store.DefaultChunk)
	check.Between(&found, "ChunkSize", o.ChunkSize, 1, maxChunk)
	found.Unless(o.Before.IsZero() != (o.OlderThan == 0), "set one of Before and OlderThan")
	found.Unless(o.OlderThan >= 0, "OlderThan is %v, must be above 0", o.OlderThan)
	for _, status := range f.Statuses {
		found.Unless(status.Terminal(),
			"records that are %s have not ended and are never purged", status)
	}
	if f.Statuses == nil {
		f.All = false
		f.Statuses = terminalStatuses()
	}
	selection, err := in.personal(f)
	found.Add(err)
	found.Add(ownTransactions(db))
	return selection, found.Err("purge")
}

func terminalStatuses() []Status {
	return slices.DeleteFunc(slices.Clone(statuses), func(s Status) bool { return !s.Terminal() })
}

// RedriveOptions selects the records for [Redrive] or [SendAgain], and sets how fast they are due.
type RedriveOptions struct {
	// Filter selects the records. Its Limit is the maximum number. Without Statuses, it selects
	// rejected and failed ones for Redrive. StatusPending adds those that wait for a retry.
	Filter Filter
	// Rate is how many of the records become due per second, so that the provider is not
	// overloaded. 0.001 to 1,000,000; zero: all at once.
	Rate float64
	// NewRecipient is the corrected address to which SendAgain sends the copies. The Filter must
	// then have IDs, a MessageID or a Recipient. Redrive refuses it: see [Revise]. Empty:
	// unchanged.
	NewRecipient string
	// DryRun counts the records without changing them.
	DryRun bool
	// Progress is called after each chunk, with the number of records redriven so far. Nil: it is
	// not called.
	Progress func(done int64)
}

// Redrive sends rejected and failed messages again, and returns their number. Their records become
// pending with a new budget of attempts, and are due at once or at o.Rate per second. Records that
// died first come first.
//
// Redrive leaves out messages that [TopicConfig].Before has dropped, unless the filter has their
// Category, which is suppressed, their Code, or an id or idempotency key.
//
// If the Statuses of the filter contain StatusPending, Redrive also retries the messages that wait
// for their next attempt after a failed one, for example because the provider works again. They are
// due at once or at o.Rate per second, those enqueued first before the others, and keep their
// attempts. Redrive changes no other records, even if the filter selects them. If two calls
// overlap, only one of them redrives a record. Redrive works in short transactions of its own and
// stops when the context of the handle ends. Interrupted calls count records as [Purge] does.
func Redrive(db *gorm.DB, o RedriveOptions) (int64, error) { return Plugin{}.Redrive(db, o) }

// Redrive is like the function [Redrive], for the plugin's table.
func (p Plugin) Redrive(db *gorm.DB, o RedriveOptions) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	selection, err := in.redriveSelection(db, o)
	if err != nil {
		return 0, err
	}
	n, err := in.store.Redrive(db, selection, o.Rate, store.Bulk{
		Limit: o.Filter.Limit, DryRun: o.DryRun, Progress: o.Progress,
	})
	if n > 0 && !o.DryRun {
		in.notify(db)
	}
	return n, wrap("redrive", err)
}

func (in *installation) redriveSelection(db *gorm.DB, o RedriveOptions) (store.Filter, error) {
	if o.NewRecipient != "" {
		return store.Filter{}, check.Invalid("redrive: NewRecipient is for SendAgain; use Revise")
	}
	selection, err := in.failed(o.Filter)
	if err == nil {
		again := func(s Status) bool { return s == StatusPending || s.Dead() }
		err = o.Filter.onlyStatuses("Redrive sends rejected, failed and pending records", again)
	}
	if err == nil {
		err = check.Rate("redrive: Rate", o.Rate)
	}
	if err == nil {
		err = ownTransactions(db)
	}
	return selection, err
}

// CancelOptions selects the messages that [CancelAll] withdraws.
type CancelOptions struct {
	// Filter selects the messages. Its Limit is the maximum number.
	Filter Filter
	// DryRun counts the messages without withdrawing them.
	DryRun bool
	// Progress is called after each chunk, with the number of messages withdrawn so far. Nil: it is
	// not called.
	Progress func(done int64)
}

// CancelAll withdraws the same messages as [Cancel], but in short transactions of its own, so that
// it can withdraw many while workers are running. It leaves messages that are enqueued after it
// began. It stops when the context of the handle ends. Interrupted calls count messages as [Purge]
// does.
func CancelAll(db *gorm.DB, o CancelOptions) (int64, error) { return Plugin{}.CancelAll(db, o) }

// CancelAll is like the function [CancelAll], for the plugin's table.
func (p Plugin) CancelAll(db *gorm.DB, o CancelOptions) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	selection, err := in.cancelSelection(o.Filter)
	if err == nil {
		err = ownTransactions(db)
	}
	if err != nil {
		return 0, err
	}
	n, err := in.store.CancelAll(db, selection, store.Bulk{
		Limit: o.Filter.Limit, DryRun: o.DryRun, Progress: o.Progress,
	})
	return n, wrap("cancel", err)
}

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
		return store.Filter{}, check.Invalid(
			"send again: All would repeat every message; select some")
	}
	if f := o.Filter; o.NewRecipient != "" && f.IDs == nil && f.MessageID+f.Recipient == "" {
		return store.Filter{}, check.Invalid(
			"send again: a new recipient needs messages that are selected by id or by recipient")
	}
	selection, err := in.selection(o.Filter)
	if err == nil {
		err = check.Text("NewRecipient", o.NewRecipient, maxRecipient)
	}
	if err == nil {
		err = check.Rate("send again: Rate", o.Rate)
	}
	if err == nil {
		err = ownTransactions(db)
	}
	return selection, err
}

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
		return 0, check.Invalid("redact: All would empty every message; select some")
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
	if r.ExternalID != nil && strings.HasPrefix(*r.ExternalID, "wamid.") {
		masked := hidden
		r.ExternalID = &masked
	}
	return r
}
