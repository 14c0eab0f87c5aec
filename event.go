package outbox

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
)

// EventKind is the kind of an [Event].
type EventKind string

// The kinds of events. All except EventClaimed and EventDatabaseError concern one record.
const (
	// EventClaimed: a claim took Count due records of a topic, including those that it closed
	// without an attempt.
	EventClaimed EventKind = "claimed"
	// EventReclaimed: the record was claimed again, or closed, because the lease of an earlier
	// claim had expired. The worker of that claim, Owner, died or was too slow.
	EventReclaimed EventKind = "reclaimed"
	// EventAttempted: a transport was called, or [TopicConfig].Before failed. Attempt holds the
	// outcome.
	EventAttempted EventKind = "attempted"
	// EventSuppressed: the record ended as rejected, because [TopicConfig].Before dropped it. Code
	// is the reason.
	EventSuppressed EventKind = "suppressed"
	// EventExpired: the record ended because its ExpiresAt had passed.
	EventExpired EventKind = "expired"
	// EventExhausted: the record ended as failed without another attempt. Category is
	// lease_expired, attempts_exhausted or outcome_unknown.
	EventExhausted EventKind = "exhausted"
	// EventLost: an outcome was not written, because another claim owned the record by then. If
	// Attempt is set, the message may be delivered twice.
	EventLost EventKind = "lost"
	// EventReleased: the record was returned without an attempt. Category is set if a [Limit] held
	// it back.
	EventReleased EventKind = "released"
	// EventHeld: the record was returned without an attempt, because its topic or tenant is held or
	// has used up its rate or [TopicConfig].PerTenant, or because [TopicConfig].Before deferred it.
	// Category is then deferred.
	EventHeld EventKind = "held"
	// EventDatabaseError: a claim failed, or the outcome of a record could not be written before
	// its lease expired. Code is the SQLSTATE or another code, never a text.
	EventDatabaseError EventKind = "database_error"
)

// Event reports something that happened in a processor; see [ProcessorConfig].OnEvent. For a
// metric, add Count to a counter with the labels Kind and Topic.
//
// The events add up to [Processor.Totals]. Claimed, Suppressed, Expired, Lost, Released, Held and
// Errors are the counts of the corresponding kinds. Sent, Retried, Failed and Rejected count the
// attempts with that outcome, except those whose outcome was not written: a second event, of kind
// lost or database_error, reports them. Failed also includes exhausted records.
type Event struct {
	Kind      EventKind       // what happened
	Topic     string          // empty for a database error that affects several topics
	Count     int             // number of claimed records; 1 for all other kinds
	ID        int64           // id of the record; zero if the event concerns no single record
	MessageID string          // message id of the record; empty if there is no single record
	TenantID  string          // tenant of the record; may be empty
	Owner     string          // reclaimed: the worker whose lease had expired
	Category  policy.Category // reason; may be empty
	Code      string          // reason; may be empty

	// Attempt is the call of the transport, or nil if there was none. It contains private data: the
	// Delivery and the original error.
	Attempt *Attempt
}

// Attempt is one call of a [Transport].
type Attempt struct {
	// Delivery is the input of the transport.
	Delivery Delivery
	// Status is the new status of the record: sent, pending (to be retried), rejected or failed.
	Status Status
	// Category is the reason of a failure. It is empty when sent.
	Category policy.Category
	// Code is the code of a failure. It may be empty.
	Code string
	// RetryIn is how long until a pending record is due again.
	RetryIn time.Duration
	// ExternalID is the provider's id, as the transport returned it.
	ExternalID string
	// Err is the error of the transport. It may contain private data.
	Err error
	// Duration is how long the transport took.
	Duration time.Duration
}

// onEvent converts the events of the worker for the application's OnEvent function.
func (c ProcessorConfig) onEvent() func(context.Context, worker.Event) {
	if c.OnEvent == nil {
		return nil
	}
	return func(ctx context.Context, e worker.Event) {
		var attempt *Attempt
		if e.Attempt != nil {
			a := attemptOf(*e.Attempt)
			attempt = &a
		}
		c.OnEvent(ctx, Event{
			Kind: EventKind(e.Kind), Topic: e.Topic, Count: e.Count, ID: e.ID,
			MessageID: e.MessageID, TenantID: e.TenantID, Owner: e.Owner, Category: e.Category,
			Code: e.Code, Attempt: attempt,
		})
	}
}

func attemptOf(a worker.Attempt) Attempt {
	return Attempt{
		Delivery: deliveryOf(a.Claim), Status: a.Status, Category: a.Category, Code: a.Code,
		RetryIn: a.Delay, ExternalID: a.ExternalID, Err: a.Err, Duration: a.Duration,
	}
}

// Summary counts the outcomes of one round. Claimed is the sum of Sent, Retried, Failed, Rejected,
// Suppressed, Expired, Lost, Released, Held, and the records whose outcome could not be written to
// the database. The JSON names of the fields are the same as in the log, such as "claimed" and
// "last_error".
type Summary struct {
	// Claimed counts the claimed records, including those that were closed without an attempt.
	Claimed int `json:"claimed"`
	// Sent counts the records that their transport accepted.
	Sent int `json:"sent"`
	// Retried counts the failed records that will be retried.
	Retried int `json:"retried"`
	// Failed counts the records that ended with no attempts left.
	Failed int `json:"failed"`
	// Rejected counts the records that ended by a permanent refusal.
	Rejected int `json:"rejected"`
	// Suppressed counts the records that [TopicConfig].Before dropped. They are rejected, too, but
	// not counted there.
	Suppressed int `json:"suppressed"`
	// Expired counts the records that ended unsent because their ExpiresAt had passed.
	Expired int `json:"expired"`
	// Lost counts the outcomes that were not written, because another claim owned the record by
	// then.
	Lost int `json:"lost"`
	// Released counts the records returned without an attempt because too little was left of their
	// lease, a [Limit] held them back or the context ended.
	Released int `json:"released"`
	// Held counts the records returned without an attempt because their topic or tenant was held
	// after the claim, had used up its rate or [TopicConfig].PerTenant, or because
	// [TopicConfig].Before deferred them.
	Held int `json:"held"`
	// Errors counts the claims that failed and the outcomes that could not be written in time.
	Errors int `json:"errors"`

	// Warnings lists configuration problems, such as a lease that is too short for the batch.
	Warnings []string `json:"warnings,omitempty"`
	// LastError is the SQLSTATE or the driver code of the last database error, even if a retry
	// succeeded. It never contains the text of the error.
	LastError string `json:"last_error,omitempty"`
}

// add adds the counts of another round.
func (s *Summary) add(o Summary) {
	s.Claimed += o.Claimed
	s.Sent += o.Sent
	s.Retried += o.Retried
	s.Failed += o.Failed
	s.Rejected += o.Rejected
	s.Suppressed += o.Suppressed
	s.Expired += o.Expired
	s.Lost += o.Lost
	s.Released += o.Released
	s.Held += o.Held
	s.Errors += o.Errors
	if o.LastError != "" {
		s.LastError = o.LastError
	}
	s.Warnings = o.Warnings
}

// String lists the fields that are not zero: "claimed 3, sent 2, retried 1".
func (s Summary) String() string {
	var parts []string
	for _, a := range s.attrs() {
		parts = append(parts, strings.ReplaceAll(a.Key, "_", " ")+" "+a.Value.String())
	}
	if len(parts) == 0 {
		return "nothing due"
	}
	return strings.Join(parts, ", ")
}

// LogValue returns the fields that are not zero as a group for slog.
func (s Summary) LogValue() slog.Value { return slog.GroupValue(s.attrs()...) }

func (s Summary) attrs() (attrs []slog.Attr) {
	for _, count := range []struct {
		name string
		n    int
	}{
		{"claimed", s.Claimed}, {"sent", s.Sent}, {"retried", s.Retried}, {"failed", s.Failed},
		{"rejected", s.Rejected}, {"suppressed", s.Suppressed},
		{"expired", s.Expired}, {"lost", s.Lost}, {"released", s.Released}, {"held", s.Held},
		{"errors", s.Errors},
	} {
		if count.n != 0 {
			attrs = append(attrs, slog.Int(count.name, count.n))
		}
	}
	if s.LastError != "" {
		attrs = append(attrs, slog.String("last_error", s.LastError))
	}
	return attrs
}

// Instrument observes an outbox; see [Plugin].Instrument. It provides what traces need in addition
// to [ProcessorConfig].OnEvent: the calls of Enqueue, and a context for each attempt.
//
// The methods are called for every message, from many goroutines at once, and must return quickly.
// They must neither change nor keep their arguments. table is the table of the plugin.
//
// This interface gets no more methods. If an outbox has more to observe, there will be a separate
// interface for it, which an Instrument can implement too.
type Instrument interface {
	// Enqueue is called before messages are written. The returned headers are added to each
	// message. A message gets none of them if it already has one of them, set by itself or by
	// [Plugin].Headers, or if its headers would become too large. done is called once, with the
	// results of the call. The transaction is still open at that point and may be rolled back.
	Enqueue(
		ctx context.Context, table string, ms []Message,
	) (headers map[string]string, done func([]Receipt, error))
	// Attempt is called before a [Transport]. It returns a context derived from ctx, which is
	// passed to the transport, to OnEvent and to the handler of the Logger. done is called once
	// after them, whatever the transport did. The Status is empty if the provider was not called
	// because a [Limit] held the message back or [TopicConfig].Before deferred or dropped it.
	// Category and Code are then the reason.
	Attempt(
		ctx context.Context, table string, d Delivery,
	) (attempt context.Context, done func(Attempt))
	// Processor is called once for each new [Processor], with its configuration including defaults.
	// totals is [Processor.Totals]. It may be kept, and does not keep the Processor in memory.
	Processor(table string, cfg ProcessorConfig, totals func() Summary)
}

// begin converts the attempts of the worker for the instrument.
func (p Plugin) begin() worker.Begin {
	if p.Instrument == nil {
		return nil
	}
	return func(ctx context.Context, c *store.Claim) (context.Context, func(worker.Attempt)) {
		ctx, done := p.Instrument.Attempt(ctx, p.Table, deliveryOf(c))
		return ctx, func(a worker.Attempt) { done(attemptOf(a)) }
	}
}

// instrument passes the processor to the instrument of the plugin.
func (p *Processor) instrument() {
	if p.plugin.Instrument != nil {
		counts := p.worker.Counts()
		p.plugin.Instrument.Processor(
			p.plugin.Table, p.cfg, func() Summary { return summaryOf(counts()) },
		)
	}
}
