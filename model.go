package outbox

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/datatypes"
	"gorm.io/gorm"
)

// Status is the state of a record.
type Status = policy.Status

// The states of a record. A record goes from pending to processing, and ends as sent, rejected or
// failed. A retry, a release or a redrive returns it to pending. A record that no worker has
// claimed can also end as cancelled or expired.
const (
	StatusPending    = policy.StatusPending    // waits for its due time
	StatusProcessing = policy.StatusProcessing // claimed: a worker holds its lease
	StatusSent       = policy.StatusSent       // accepted by the transport; terminal
	StatusRejected   = policy.StatusRejected   // refused permanently; terminal
	StatusFailed     = policy.StatusFailed     // no attempts left; terminal
	StatusCancelled  = policy.StatusCancelled  // withdrawn by Cancel; terminal
	StatusExpired    = policy.StatusExpired    // not sent before its ExpiresAt; terminal
)

// Message is what the application passes to [Enqueue]. Only Topic is required.
type Message struct {
	// Topic selects the transport that delivers the message: "email", "orders". Required, at most
	// 200 characters.
	Topic string
	// Type is the name of a template or the type of an event: "order_confirmation",
	// "evt.order.created.v1". At most 200 characters.
	Type string
	// Recipient is the address within the topic: a mailbox, a phone number or a URL. Empty for
	// events. At most 2000 characters.
	Recipient string
	// TenantID identifies the tenant that the message belongs to. Empty if the application has no
	// tenants, but required if the tenant column is uuid or bigint. At most 200 characters.
	TenantID string
	// IdempotencyKey prevents duplicates: for each tenant, only one message with the same key is
	// written. The application chooses the key, such as "order:42:confirmation", of at most 200
	// characters. The key is reserved while the record exists, unless the record was cancelled or
	// has expired: then the next message with the key takes it over. Empty: every call writes a
	// message.
	IdempotencyKey string
	// OrderingKey identifies the subject of the message, such as "order:42". Messages of a topic
	// with the same key are delivered one after another, in the order of their ids. At most 200
	// characters. Empty: the message is delivered in no particular order.
	OrderingKey string
	// Payload is the data of the message. It is marshalled to JSON, except for json.RawMessage,
	// which is stored as it is. nil becomes JSON null, which [Decode] returns as the zero value.
	// Enqueue refuses text that a database cannot store unchanged: NUL characters, invalid UTF-8
	// and lone surrogates. If the payload has a method Validate() error, Enqueue calls it first,
	// and refuses the message with its error.
	Payload any
	// Headers are metadata, such as a trace context or a content language. At most 16 KiB as JSON.
	Headers map[string]string
	// ScheduledFor is when the message is first due. Zero or in the past: immediately.
	ScheduledFor time.Time
	// Delay is the time until the message is first due, by the database clock. It replaces
	// ScheduledFor; set only one of them.
	Delay time.Duration
	// ExpiresAt is the time from which the message must not be sent any more, for example because a
	// one-time password is no longer valid. A message that has not been sent by then ends as
	// expired when a worker next claims it. Zero: never.
	ExpiresAt time.Time
	// MaxAttempts is the number of attempts after which the message fails, 1 to 1000. Zero: the
	// MaxAttempts of the [Plugin].
	MaxAttempts int
}

// Receipt identifies the record of an enqueued message.
type Receipt struct {
	// ID is the id of the record. Ids increase in the order of enqueue. A repeated idempotency key
	// leaves a gap.
	ID int64
	// MessageID is the id by which consumers recognize duplicates.
	MessageID string
	// New is false if the idempotency key was already in use. The Receipt then describes the
	// earlier record.
	New bool
	// Status is the status of the record: pending if New. If it is rejected or failed, only
	// [Redrive] sends the message again.
	Status Status
}

// Delivery is the input of a [Transport]: one attempt to deliver one message. It is a copy, and
// changes to it have no effect.
type Delivery struct {
	// ID is the id of the record.
	ID int64
	// TenantID is empty if the application has no tenants.
	TenantID string
	// Topic is the topic that selected this transport.
	Topic string
	// Type is the name of a template or the type of an event.
	Type string
	// Recipient is the address within the topic.
	Recipient string
	// OrderingKey is empty if the message has none.
	OrderingKey string
	// Payload is the data of the message as JSON; see [Decode].
	Payload json.RawMessage
	// Headers is nil if the message has none.
	Headers map[string]string
	// MessageID is a UUIDv7 that is created at enqueue and is the same for every attempt. Only
	// [Revise] changes it.
	MessageID string
	// ProviderKey is the idempotency key for the provider: 1 to 256 visible ASCII characters, the
	// same for every attempt. It is the MessageID, except for messages that commit be76d6c has
	// stored with an idempotency key.
	ProviderKey string
	// Attempt is the number of this attempt, starting at 1.
	Attempt int
	// MaxAttempts is the number of the last attempt.
	MaxAttempts int
	// DueAt is when this attempt was due, by the database clock.
	DueAt time.Time
	// EnqueuedAt is when the message was enqueued, by the database clock.
	EnqueuedAt time.Time

	// UnknownSince is when the first earlier attempt with an unknown outcome began, by the database
	// clock. The outcome is unknown if the attempt timed out, lost its connection or its worker
	// died. Providers forget idempotency keys after some time. A later attempt may then deliver the
	// message twice. Zero: there was no such attempt.
	UnknownSince time.Time
}

// Reference returns an identifier of the record for the provider to include in later reports, such
// as a status webhook; see [RecordReport]. It consists of at most 60 ASCII letters, digits and
// hyphens.
func (d Delivery) Reference() string { return strconv.FormatInt(d.ID, 10) + "-" + d.MessageID }

// Record is a stored message. It is the GORM model of the outbox table, for queries by the
// application:
//
//	db.Table("outbox").Where("topic = ?", "email").Find(&records)
//
// Applications must not write records. The outbox protects each of its writes by the lease, and any
// other write can lose or duplicate a message.
//
// If the tenant column has another name, TenantID stays empty unless the query selects that column
// as tenant_id.
//
// In JSON, the fields have the names of their columns. The lease token is omitted, and so are
// Recipient, Payload and Headers if they are empty.
type Record struct {
	// ID increases in the order of enqueue.
	ID int64 `json:"id" gorm:"column:id;type:bigint;primaryKey;autoIncrement:false"`
	// TenantID is the tenant that the message belongs to.
	TenantID string `json:"tenant_id" gorm:"column:tenant_id;type:text;not null"`
	// Topic selects the transport.
	Topic string `json:"topic" gorm:"column:topic;type:text;not null"`
	// Type is the name of a template or the type of an event.
	Type string `json:"type" gorm:"column:type;type:text;not null"`
	// Recipient is the address within the topic.
	Recipient string `json:"recipient,omitempty" gorm:"column:recipient;type:text;not null"`
	// Payload is the data of the message.
	Payload datatypes.JSON `json:"payload,omitempty" gorm:"column:payload;type:jsonb;not null"`
	// Headers is null if the message has none.
	Headers datatypes.JSONMap `json:"headers,omitempty" gorm:"column:headers;type:jsonb"`
	// MessageID is the id by which consumers recognize duplicates.
	MessageID string `json:"message_id" gorm:"column:message_id;type:uuid;not null"`
	// IdempotencyKey is null if the message has none, or if another record took it over.
	IdempotencyKey *string `json:"idempotency_key" gorm:"column:idempotency_key;type:text"`
	// Replaces is the id of the record whose idempotency key this one took over, or of which
	// [SendAgain] made it as a copy. After [Revise], it is the record's own id, unless it was
	// another one. Otherwise it is null.
	Replaces *int64 `json:"replaces" gorm:"column:replaces;type:bigint"`
	// OrderingKey is null if the message has none.
	OrderingKey *string `json:"ordering_key" gorm:"column:ordering_key;type:text"`

	// Status is the state of the record.
	Status Status `json:"status" gorm:"column:status;type:text;not null"`
	// Attempts is how often the record has been claimed for delivery.
	Attempts int `json:"attempts" gorm:"column:attempts;type:integer;not null"`
	// MaxAttempts is the maximum of Attempts.
	MaxAttempts int `json:"max_attempts" gorm:"column:max_attempts;type:integer;not null"`
	// DueAt is when the next attempt may start. A lease does not change it.
	DueAt time.Time `json:"due_at" gorm:"column:due_at;type:timestamptz;not null"`
	// ExpiresAt is the time from which the message must not be sent. Null: never. The status stays
	// pending after that time until a processor claims the record, which it does not while the
	// topic is held.
	ExpiresAt *time.Time `json:"expires_at" gorm:"column:expires_at;type:timestamptz"`

	// LeaseToken proves the lease of the current claim. Null unless processing.
	LeaseToken *string `json:"-" gorm:"column:lease_token;type:text"`
	// LeaseOwner names the processor that holds the lease, for operators. Null unless processing.
	LeaseOwner *string `json:"lease_owner" gorm:"column:lease_owner;type:text"`
	// LeasedUntil is the end of the lease. Null unless processing.
	LeasedUntil *time.Time `json:"leased_until" gorm:"column:leased_until;type:timestamptz"`

	// LastErrorCategory is the category of the last failed attempt. Null after the message was
	// sent.
	LastErrorCategory *string `json:"last_error_category" gorm:"column:last_error_category;type:text"`
	// LastErrorCode is the code of the last failed attempt, never the original error.
	LastErrorCode *string `json:"last_error_code" gorm:"column:last_error_code;type:text"`
	// LastErrorText is the text that ProcessorConfig.ErrorText returned, or null.
	LastErrorText *string `json:"last_error_text" gorm:"column:last_error_text;type:text"`
	// ExternalID is the provider's id of the message.
	ExternalID *string `json:"external_id" gorm:"column:external_id;type:text"`

	// History contains the last 8 attempts, oldest first. Null until an attempt fails.
	History datatypes.JSONSlice[PastAttempt] `json:"history" gorm:"column:history;type:jsonb"`

	// UnknownSince is when the first attempt with an unknown outcome began.
	UnknownSince *time.Time `json:"unknown_since" gorm:"column:unknown_since;type:timestamptz"`
	// ReportStatus is what the provider reported after it accepted the message; see [RecordReport].
	ReportStatus *ReportStatus `json:"report_status" gorm:"column:report_status;type:text"`
	// ReportCode is the provider's reason, if it gave one.
	ReportCode *string `json:"report_code" gorm:"column:report_code;type:text"`
	// ReportAt is when the reported event happened, by the provider's clock.
	ReportAt *time.Time `json:"report_at" gorm:"column:report_at;type:timestamptz"`

	// SentAt is when the message was sent.
	SentAt *time.Time `json:"sent_at" gorm:"column:sent_at;type:timestamptz"`
	// DeadAt is when the record ended without being sent.
	DeadAt *time.Time `json:"dead_at" gorm:"column:dead_at;type:timestamptz"`
	// BlocksKey is true if the record is dead and blocks its ordering key; see
	// [TopicConfig].OnDead.
	BlocksKey *bool `json:"blocks_key" gorm:"column:blocks_key;type:boolean"`
	// CreatedAt is when the message was enqueued.
	CreatedAt time.Time `json:"created_at" gorm:"column:created_at;type:timestamptz;not null"`
	// UpdatedAt is when the record was last written.
	UpdatedAt time.Time `json:"updated_at" gorm:"column:updated_at;type:timestamptz;not null"`

	// DueBeforeHold is the original DueAt, if a hold of the tenant has postponed it to the end of
	// the hold, or [TopicConfig].PerTenant until the tenant has room.
	DueBeforeHold *time.Time `json:"due_before_hold" gorm:"column:due_before_hold;type:timestamptz"`
	// FailingSince is when the message was first due, if an attempt has failed and the message has
	// not ended. Null otherwise.
	FailingSince *time.Time `json:"failing_since" gorm:"column:failing_since;type:timestamptz"`
	// CopyID is the id of the copy with which [SendAgain] sent the message once more. Null: none.
	CopyID *int64 `json:"copy_id" gorm:"column:copy_id;type:bigint"`
	// RedactedAt is when [Redact] deleted the content. Null: it did not.
	RedactedAt *time.Time `json:"redacted_at" gorm:"column:redacted_at;type:timestamptz"`
}

// TableName returns the name of the default table. For another table, use db.Table.
func (Record) TableName() string { return DefaultTable }

// AfterFind is a hook of GORM. The table has 0 in the column replaces of a message that has an
// idempotency key and took it over from no other record. AfterFind makes it null.
func (r *Record) AfterFind(*gorm.DB) error {
	if r.Replaces != nil && *r.Replaces == 0 {
		r.Replaces = nil
	}
	return nil
}

// PastAttempt is an entry in the History of a [Record]. The history starts with the first failed
// attempt. Attempts that were not counted are not included.
type PastAttempt struct {
	// At is when the outcome was recorded, by the database clock.
	At time.Time `json:"at"`
	// Attempt is the number of the attempt, from 1. A redrive restarts at 1.
	Attempt int `json:"attempt"`
	// Status is sent, pending (to be retried), rejected or failed. It is processing if the worker
	// never reported an outcome.
	Status Status `json:"status"`
	// Category is empty when sent.
	Category policy.Category `json:"category"`
	// Code may be empty.
	Code string `json:"code"`
	// Owner is the processor that made the attempt; see ProcessorConfig.Owner.
	Owner string `json:"owner"`
}
