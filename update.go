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

// Cancel cancels messages that no worker has claimed yet, such as a reminder for an invoice that
// has been paid, and returns the number cancelled. Messages that are in flight or finished are not
// affected.
//
// Cancel runs in the caller's transaction and returns [ErrNoTransaction] if tx is not one.
// Typically f sets IDs, or TenantID and IdempotencyKey.
//
// If f sets BlocksKey or includes the message's status, Cancel also cancels a dead message that is
// blocking its ordering key (see [TopicConfig].OnDead). The key's next message is then delivered.
//
// A cancelled message gives up its idempotency key. If the payment later bounces, you can enqueue
// the reminder again with the same key, as a new message.
//
// The records stay locked until tx commits or rolls back, and workers skip them. To cancel many
// messages while workers are running, use [CancelAll].
func Cancel(tx *gorm.DB, f Filter) (int64, error) {
	return Plugin{}.Cancel(tx, f)
}

// Cancel is like the package-level [Cancel] but uses the plugin's table.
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
		"Cancel applies to pending records and to dead records that block a key", touched,
	)
	if err != nil {
		return store.Filter{}, err
	}
	return in.selection(f)
}

// Revision holds the changes that [Revise] makes to a message. Nil fields are left unchanged. At
// least one of Recipient and Payload must be set.
type Revision struct {
	// Recipient is the new address, at most 2000 characters.
	Recipient *string
	// Payload is the new payload, subject to the same rules as Message.Payload. Use
	// json.RawMessage("null") for a JSON null.
	Payload any
	// TenantID is the message's tenant, if known. Only a sharded database uses it, to locate the
	// message.
	TenantID string
}

// Revise corrects a message's recipient or payload in the caller's transaction, and reports whether
// it changed the message. Only pending, rejected and failed messages can be revised, and only while
// no worker is claiming them. Use [Explain] to see a message's state. A rejected or failed message
// is not sent until you call [Redrive].
//
// The revised message gets a new MessageID and ProviderKey, so that providers and consumers do not
// treat it as a duplicate of the old version. As a result, both versions may arrive if an earlier
// attempt had an unknown outcome, and a delivery report that carries the old [Delivery.Reference]
// matches no record. The IdempotencyKey does not change.
//
// Revise returns [ErrNoTransaction] if tx is not a transaction, and [ErrInvalid] for values that
// Enqueue would reject. Both are detected before any SQL runs. Workers cannot claim the message
// until tx commits or rolls back.
func Revise(tx *gorm.DB, id int64, r Revision) (bool, error) { return Plugin{}.Revise(tx, id, r) }

// Revise is like the package-level [Revise] but uses the plugin's table.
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
		return change, check.Invalid("revise: the ID is %d, must be above 0", id)
	case r.Recipient == nil && r.Payload == nil:
		return change, check.Invalid("revise: nothing is set; set Recipient or Payload")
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

// ReportStatus is the delivery status that a provider reports after accepting a message.
type ReportStatus string

// The delivery statuses. [StatusSent] means only that the provider accepted the message; a report
// says what happened next.
const (
	ReportDelivered  ReportStatus = "delivered"  // the message reached the recipient
	ReportFailed     ReportStatus = "failed"     // the provider gave up
	ReportBounced    ReportStatus = "bounced"    // the recipient's server rejected it
	ReportComplained ReportStatus = "complained" // the recipient reported it as spam
)

// DeliveryReport is one report from a provider's status webhook.
type DeliveryReport struct {
	Reference  string       // Delivery.Reference, if the provider returns it
	ExternalID string       // the provider's message ID; required if Reference is empty
	Status     ReportStatus // required
	Code       string       // the provider's reason, truncated to 64 characters; optional
	At         time.Time    // when it happened, by the provider's clock; required

	// TenantID is the message's tenant, if known. Only a sharded database uses it, to locate the
	// message.
	TenantID string
}

// RecordReport stores a provider's delivery report in the report_status, report_code and report_at
// columns of the message's record. found reports whether the record exists. It may not, for example
// if other applications share the provider account.
//
// Reports can arrive late, twice or out of order. A report older than the stored one is ignored, as
// is a "delivered" report with the same timestamp. The record's status does not change, and a
// message that the provider accepted is never resent automatically.
//
// Use Reference if the provider supports it: a report can arrive before the worker has stored the
// provider's ID, in which case ExternalID matches no record. RecordReport returns
// [ErrNoTransaction] unless tx is a transaction, which it can share with [ConsumeOnce].
func RecordReport(tx *gorm.DB, r DeliveryReport) (found bool, err error) {
	return Plugin{}.RecordReport(tx, r)
}

// RecordReport is like the package-level [RecordReport] but uses the plugin's table.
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
		found.Addf("At is zero; set it to the provider's timestamp for the event")
	}
	number, messageID, _ := strings.Cut(r.Reference, "-")
	if id, err = strconv.ParseInt(number, 10, 64); err != nil {
		id = 0
		messageID = ""
	}
	return id, policy.Clean(messageID, maxName), found.Err("report")
}
