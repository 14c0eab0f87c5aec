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
	Before    time.Time     // records that finished before this time
	OlderThan time.Duration // or that finished longer ago than this, by the database clock
	Filter    Filter        // optional; its Limit caps the number deleted
	DryRun    bool          // count the records without deleting them
	ChunkSize int           // records examined per statement, 1 to 10,000; defaults to 1000

	// Progress, if set, is called after each chunk with the number of records deleted so far.
	Progress func(done int64)
}

// Purge deletes records that finished before a given time and returns the number deleted. Their
// idempotency keys can then be reused. Messages that block their ordering key are kept.
// Filter.Recipient matches as it does for [Redact].
//
// Purge runs its own short transactions, sleeping between them to leave capacity for processors. It
// stops when db's context is done. Records deleted by then stay deleted and are included in the
// count. The interrupted statement is not counted, although the database may still complete it.
func Purge(db *gorm.DB, o PurgeOptions) (int64, error) {
	return Plugin{}.Purge(db, o)
}

// Purge is like the package-level [Purge] but uses the plugin's table.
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
			"%s records are not finished and cannot be purged", status)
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

// RedriveOptions selects and paces the records for [Redrive] or [SendAgain].
type RedriveOptions struct {
	// Filter selects the records, up to its Limit. For Redrive, Statuses defaults to rejected and
	// failed; add StatusPending to include messages that are waiting for a retry.
	Filter Filter
	// Rate is how many records become due per second, from 0.001 to 1,000,000, to avoid overloading
	// the provider. Zero makes them all due at once.
	Rate float64
	// NewRecipient, if set, is the corrected address that SendAgain sends the copies to. Filter
	// must then set IDs, Recipient, or a MessageID that matches only one message. Redrive rejects
	// it; use [Revise] instead.
	NewRecipient string
	// DryRun counts the records without changing them.
	DryRun bool
	// Progress, if set, is called after each chunk with the number of records processed so far.
	Progress func(done int64)
}

// Redrive requeues rejected and failed messages and returns the number requeued. They become
// pending with their attempts reset, and are due immediately or at o.Rate per second, in the order
// in which they died.
//
// Redrive skips messages that [TopicConfig].Before dropped or [Message].Replace suppressed, unless
// the filter selects them by Category (suppressed), Code, ID, idempotency key, or a MessageID that
// no other message shares.
//
// If the filter's Statuses include StatusPending, Redrive also retries messages that are in backoff
// after a failed attempt, for example once the provider has recovered. These keep their attempt
// counts and are due immediately or at o.Rate per second, in enqueue order. Redrive changes no
// other records, even if the filter matches them. If two calls overlap, each record is redriven
// only once. Redrive runs its own short transactions and stops when db's context is done. An
// interrupted call counts records as [Purge] does.
func Redrive(db *gorm.DB, o RedriveOptions) (int64, error) { return Plugin{}.Redrive(db, o) }

// Redrive is like the package-level [Redrive] but uses the plugin's table.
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
		err = o.Filter.onlyStatuses("Redrive applies to rejected, failed and pending records",
			again)
	}
	if err == nil {
		err = check.Rate("redrive: Rate", o.Rate)
	}
	if err == nil {
		err = ownTransactions(db)
	}
	if f := o.Filter; err == nil && f.MessageID != "" && !f.namesSuppressed() {
		named := store.Filter{AnyTenant: true, MessageID: selection.MessageID}
		selection.Unsuppressed, err = in.several(db, named)
	}
	return selection, err
}

// CancelOptions selects the messages for [CancelAll] or [Redact].
type CancelOptions struct {
	// Filter selects the messages, up to its Limit.
	Filter Filter
	// DryRun counts the messages without changing them.
	DryRun bool
	// Progress, if set, is called after each chunk with the number of messages changed so far.
	Progress func(done int64)
}

// CancelAll cancels the same messages as [Cancel] but runs its own short transactions, so it can
// cancel many messages while workers are running. It ignores messages enqueued after it starts, and
// stops when db's context is done. An interrupted call counts messages as [Purge] does.
func CancelAll(db *gorm.DB, o CancelOptions) (int64, error) { return Plugin{}.CancelAll(db, o) }

// CancelAll is like the package-level [CancelAll] but uses the plugin's table.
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

// SendAgain resends messages that the provider already accepted and returns the number resent. Use
// it when a message never arrived or had the wrong content. The recipient may get both, because the
// provider cannot recognize the second message as a duplicate.
//
// Each message is enqueued as a copy with a new MessageID and ProviderKey and a full set of
// attempts. The original's CopyID and the copy's Replaces link the two, and the original keeps the
// idempotency key. Copies are due immediately or at o.Rate per second.
//
// SendAgain applies only to sent messages, and skips those that have expired or been emptied by
// [Redact]. It also skips copies and messages that already have a copy, so it is safe to rerun
// after an interruption. To resend a copy, select it by IDs or MessageID. Filter.All is not
// allowed. SendAgain runs its own short transactions and counts records as [Purge] does.
func SendAgain(db *gorm.DB, o RedriveOptions) (int64, error) { return Plugin{}.SendAgain(db, o) }

// SendAgain is like the package-level [SendAgain] but uses the plugin's table.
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
			"send again: All would resend every message; use a narrower filter")
	}
	if f := o.Filter; o.NewRecipient != "" && f.IDs == nil && f.MessageID+f.Recipient == "" {
		return store.Filter{}, check.Invalid(
			"send again: NewRecipient requires a filter by ID or by recipient")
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
	if f := o.Filter; err == nil && o.NewRecipient != "" && f.IDs == nil && f.Recipient == "" {
		var shared bool // by messages that may be for different people
		if shared, err = in.several(db, selection); shared {
			err = check.Invalid("send again: several messages have this MessageID; " +
				"with NewRecipient, also filter by IDs or by Recipient")
		}
	}
	return selection, err
}

// Redact erases the content of messages, for example on a data deletion request, and returns the
// number redacted. It deletes the recipient, payload, headers, error text and provider ID, and sets
// RedactedAt. The record remains as evidence that the message existed, with its IDs, keys, times
// and attempts. To delete the records too, use [Purge].
//
// If Filter.Recipient is an email address, it matches case-insensitively and ignores display names.
// A filter by ID or idempotency key also matches copies made by [SendAgain]. Filter.All is not
// allowed.
//
// A message without content cannot be sent, so Redact cancels pending, rejected and failed
// messages. Because cancelling would free the idempotency key, a message that has one is instead
// marked rejected, with the category suppressed and the code redacted.
//
// Redact waits for records locked by other transactions. It skips messages that are in flight:
// check with [Remaining], and call Redact again when they have finished.
//
// Redact runs its own short transactions and counts records as [Purge] does. The old content
// remains in the database's files until it reclaims the space, and in archives and backups.
func Redact(db *gorm.DB, o CancelOptions) (int64, error) { return Plugin{}.Redact(db, o) }

// Redact is like the package-level [Redact] but uses the plugin's table.
func (p Plugin) Redact(db *gorm.DB, o CancelOptions) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	if o.Filter.All {
		return 0, check.Invalid("redact: All would erase every message; use a narrower filter")
	}
	ended := func(s Status) bool { return s != StatusProcessing }
	if err := o.Filter.onlyStatuses("Redact applies to records that are not in flight",
		ended); err != nil {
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
	selection.Mailbox = mailbox(f.Recipient)
	return selection, err
}

// mailbox returns the e-mail address in a recipient, or an empty string.
func mailbox(recipient string) string {
	address, err := mail.ParseAddress(recipient)
	if err != nil {
		return ""
	}
	return address.Address
}

// Remainder counts messages that still have their content, by reason. JSON field names are lower
// case.
type Remainder struct {
	// Sending counts messages that a worker has claimed. Neither Redact nor Purge changes them.
	Sending int64 `json:"sending"`
	// Pending counts pending messages, which Purge never deletes.
	Pending int64 `json:"pending"`
	// Ended counts finished messages. Purge skips those that are locked or block an ordering key.
	Ended int64 `json:"ended"`
}

// Total returns the total number of remaining messages.
func (r Remainder) Total() int64 { return r.Sending + r.Pending + r.Ended }

// Remaining counts the messages that match f, as in [Redact], and still have their content. After
// Redact or [Purge], a Total of zero means that the deletion is complete. f.Limit is ignored. An
// invalid filter causes an [ErrInvalid].
func Remaining(db *gorm.DB, f Filter) (Remainder, error) { return Plugin{}.Remaining(db, f) }

// Remaining is like the package-level [Remaining] but uses the plugin's table.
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

// Masked returns a copy of the record for viewers who may not see recipients. It replaces an
// ExternalID known to contain the recipient with "(hidden)"; WhatsApp encodes the phone number in
// its IDs. Other fields are unchanged, so load the record without Reveal.
func (r Record) Masked() Record {
	if r.ExternalID != nil && strings.HasPrefix(*r.ExternalID, "wamid.") {
		masked := hidden
		r.ExternalID = &masked
	}
	return r
}
