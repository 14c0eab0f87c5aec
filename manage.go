package outbox

import (
	"slices"
	"time"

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
	found := problems{}
	f := o.Filter
	setDefault(&o.ChunkSize, store.DefaultChunk)
	between(&found, "ChunkSize", o.ChunkSize, 1, maxChunk)
	found.unless(o.Before.IsZero() != (o.OlderThan == 0), "set one of Before and OlderThan")
	found.unless(o.OlderThan >= 0, "OlderThan is %v, must be above 0", o.OlderThan)
	for _, status := range f.Statuses {
		found.unless(status.Terminal(),
			"records that are %s have not ended and are never purged", status)
	}
	if f.Statuses == nil {
		f.All = false
		f.Statuses = terminalStatuses()
	}
	selection, err := in.personal(f)
	found.add(err)
	found.add(ownTransactions(db))
	return selection, found.err("purge")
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
		return store.Filter{}, invalid("redrive: NewRecipient is for SendAgain; use Revise")
	}
	selection, err := in.failed(o.Filter)
	if err == nil {
		again := func(s Status) bool { return s == StatusPending || s.Dead() }
		err = o.Filter.onlyStatuses("Redrive sends rejected, failed and pending records", again)
	}
	if err == nil {
		err = checkRate("redrive: Rate", o.Rate)
	}
	if err == nil {
		err = ownTransactions(db)
	}
	return selection, err
}

// Cancel withdraws messages that no worker has claimed yet, for example a reminder for an invoice
// that has been paid. It returns the number of withdrawn messages, which end as cancelled. Messages
// that are being sent or have ended are not affected.
//
// Cancel runs in the caller's transaction, and returns [ErrNoTransaction] if tx is not one. Usually
// f has IDs, or TenantID and IdempotencyKey.
//
// Cancel also withdraws a dead message that blocks its ordering key (see [TopicConfig].OnDead) if f
// has BlocksKey or the status of the message. The next message of the key is then delivered.
//
// A cancelled message gives up its idempotency key. If the payment bounces, the reminder can be
// enqueued again with the same key, as a new message.
//
// The records stay locked until tx ends, and workers skip them. To withdraw many messages while
// workers are running, use [CancelAll].
func Cancel(tx *gorm.DB, f Filter) (int64, error) {
	return Plugin{}.Cancel(tx, f)
}

// Cancel is like the function [Cancel], for the plugin's table.
func (p Plugin) Cancel(tx *gorm.DB, f Filter) (int64, error) {
	in, err := p.findInTransaction(tx)
	if err != nil {
		return 0, err
	}
	return in.cancel(tx, f)
}

func (in *installation) cancel(tx *gorm.DB, f Filter) (int64, error) {
	selection, err := in.cancelSelection(f)
	if err != nil {
		return 0, err
	}
	n, err := in.store.Cancel(tx, selection, f.Limit)
	return n, wrap("cancel", err)
}

func (in *installation) cancelSelection(f Filter) (store.Filter, error) {
	touched := func(s Status) bool { return s == StatusPending || s.Dead() }
	err := f.onlyStatuses(
		"Cancel withdraws pending records, and dead ones that block a key", touched,
	)
	if err != nil {
		return store.Filter{}, err
	}
	return in.selection(f)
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
