package outbox

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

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

// Revision holds the changes that [Revise] makes to a message. Fields that are nil stay unchanged.
// At least one must be set.
type Revision struct {
	// Recipient is the new address, at most 2000 characters.
	Recipient *string
	// Payload is the new payload. The rules of Message.Payload apply. Use json.RawMessage("null")
	// for a JSON null.
	Payload any
	// TenantID is the tenant of the message, if it is known. It tells a sharded server where the
	// message is. Others do not need it.
	TenantID string
}

// Revise corrects the recipient or the payload of a message in the caller's transaction, and
// reports whether it changed the message. Only pending, rejected and failed messages can be
// changed, and only if no worker is claiming them at that moment. Use [Explain] to see the state of
// a message. A rejected or failed message is not sent until [Redrive].
//
// The revised message gets a new MessageID and a new ProviderKey, so that providers and consumers
// do not treat it as a repeat of the old version. This has two consequences. If the outcome of an
// earlier attempt is unknown, both versions may arrive. A delivery report that refers to the old
// version by [Delivery.Reference] finds no record. The idempotency key for Enqueue does not change.
//
// Revise returns [ErrNoTransaction] if tx is not a transaction, and [ErrInvalid] for values that
// Enqueue would refuse. Both are detected before any SQL runs. No worker claims the message until
// tx ends.
func Revise(tx *gorm.DB, id int64, r Revision) (bool, error) { return Plugin{}.Revise(tx, id, r) }

// Revise is like the function [Revise], for the plugin's table.
func (p Plugin) Revise(tx *gorm.DB, id int64, r Revision) (bool, error) {
	in, err := p.findInTransaction(tx)
	if err != nil {
		return false, err
	}
	change, err := in.revision(id, r)
	if err != nil {
		return false, err
	}
	revised, err := in.store.Revise(tx, id, change)
	return revised, wrap("revise", err)
}

// revision validates r and creates the new message id.
func (in *installation) revision(id int64, r Revision) (change store.Revision, err error) {
	change.Recipient = r.Recipient
	change.Tenant = r.TenantID
	if raw, ok := r.Payload.(json.RawMessage); ok && raw == nil {
		r.Payload = nil
	}
	switch {
	case id < 1:
		return change, check.Invalid("revise: the id is %d, must be that of a record", id)
	case r.Recipient == nil && r.Payload == nil:
		return change, check.Invalid("revise: nothing is set: give a Recipient or a Payload")
	}
	if r.Recipient != nil {
		if err := check.Text("Recipient", *r.Recipient, maxRecipient); err != nil {
			return change, err
		}
	}
	if r.Payload != nil {
		if change.Payload, err = in.payload(r.Payload); err != nil {
			return change, check.Invalid("Payload: %w", err)
		}
	}
	messageID, err := uuid.NewV7()
	change.MessageID = messageID.String()
	return change, err
}

// ReportStatus is the delivery status that a provider reports after it has accepted a message.
type ReportStatus string

// The reported statuses. [StatusSent] only means that the provider accepted the message. A report
// says what happened after that.
const (
	ReportDelivered  ReportStatus = "delivered"  // the message reached the recipient
	ReportFailed     ReportStatus = "failed"     // the provider gave up
	ReportBounced    ReportStatus = "bounced"    // the recipient's server refused it
	ReportComplained ReportStatus = "complained" // the recipient reported it as spam
)

// DeliveryReport is one report from a provider's status webhook.
type DeliveryReport struct {
	Reference  string       // Delivery.Reference, if the provider returns it
	ExternalID string       // provider's id of the message; required without a Reference
	Status     ReportStatus // required
	Code       string       // provider's reason, cut to 64 characters; may be empty
	At         time.Time    // when it happened, by the provider's clock; required

	// TenantID is the tenant of the message, if it is known. It tells a sharded server where the
	// message is. Others do not need it.
	TenantID string
}

// RecordReport stores the delivery report of a provider on the record of its message, in the
// columns report_status, report_code and report_at. found reports whether the record exists. It may
// not, for example if other applications share the account of the provider.
//
// Reports may arrive late, twice and in any order. A report that is older than the stored one
// changes nothing, nor does "delivered" with the same time. The status of the record does not
// change, and a message that the provider accepted is not resent automatically.
//
// Use a Reference if the provider supports it: a report may arrive before the worker has stored the
// provider's id, and an ExternalID then finds no record. tx must be a transaction, otherwise the
// error is [ErrNoTransaction]. This allows RecordReport and [ConsumeOnce] to share one transaction.
func RecordReport(tx *gorm.DB, r DeliveryReport) (found bool, err error) {
	return Plugin{}.RecordReport(tx, r)
}

// RecordReport is like the function [RecordReport], for the plugin's table.
func (p Plugin) RecordReport(tx *gorm.DB, r DeliveryReport) (found bool, err error) {
	in, err := p.findInTransaction(tx)
	if err != nil {
		return false, err
	}
	return in.recordReport(tx, r)
}

func (in *installation) recordReport(tx *gorm.DB, r DeliveryReport) (found bool, err error) {
	id, messageID, err := r.check()
	if err != nil {
		return false, err
	}
	at, err := in.instant("At", r.At)
	if err != nil {
		return false, err
	}
	report := store.Report{
		Status: string(r.Status), Code: policy.Clean(r.Code, maxReportCode), At: at,
		Replaces: at, Tenant: r.TenantID,
	}
	if r.Status == ReportDelivered {
		// Some providers count whole seconds, and a repeated "delivered" must not hide a bounce.
		report.Replaces = in.store.Time(r.At.Add(-time.Millisecond))
	}
	if r.Reference != "" {
		report.ID = id
		report.MessageID = messageID
	} else {
		report.ExternalID = policy.Clean(r.ExternalID, maxExternalID)
	}
	found, err = in.store.RecordReport(tx, report)
	return found, wrap("record a report", err)
}

// maxExternalID is the maximum length of a provider's id, in characters. Longer ids are cut.
const maxExternalID = worker.MaxExternalID

// maxReportCode is the maximum length of a provider's reason, in characters, as for other codes.
const maxReportCode = 64

// check validates a report and parses its reference. A malformed reference is not an error, because
// it comes from outside. It matches no record.
func (r DeliveryReport) check() (id int64, messageID string, err error) {
	var found check.Problems
	switch r.Status {
	case ReportDelivered, ReportFailed, ReportBounced, ReportComplained:
	default:
		found.Addf("Status is %q, must be delivered, failed, bounced or complained", r.Status)
	}
	if r.Reference == "" && r.ExternalID == "" {
		found.Addf("Reference and ExternalID are both empty")
	}
	if r.At.IsZero() {
		found.Addf("At is zero; it is when the provider says that it happened")
	}
	number, messageID, _ := strings.Cut(r.Reference, "-")
	if id, err = strconv.ParseInt(number, 10, 64); err != nil {
		id = 0
		messageID = ""
	}
	return id, policy.Clean(messageID, maxName), found.Err("report")
}
