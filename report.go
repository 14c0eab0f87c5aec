package outbox

import (
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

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
	var found problems
	switch r.Status {
	case ReportDelivered, ReportFailed, ReportBounced, ReportComplained:
	default:
		found.addf("Status is %q, must be delivered, failed, bounced or complained", r.Status)
	}
	if r.Reference == "" && r.ExternalID == "" {
		found.addf("Reference and ExternalID are both empty")
	}
	if r.At.IsZero() {
		found.addf("At is zero; it is when the provider says that it happened")
	}
	number, messageID, _ := strings.Cut(r.Reference, "-")
	if id, err = strconv.ParseInt(number, 10, 64); err != nil {
		id = 0
		messageID = ""
	}
	return id, policy.Clean(messageID, maxName), found.err("report")
}
