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

// The event kinds. All except EventClaimed and EventDatabaseError concern a single record.
const (
	// EventClaimed reports that a claim took Count due records from a topic, including any that it
	// finalized without an attempt.
	EventClaimed EventKind = "claimed"
	// EventReclaimed reports that a record was claimed again, or finalized, because an earlier
	// lease expired. The worker that held the lease, Owner, crashed or was too slow.
	EventReclaimed EventKind = "reclaimed"
	// EventAttempted reports that a transport was called or that [TopicConfig].Before failed.
	// Attempt holds the outcome.
	EventAttempted EventKind = "attempted"
	// EventSuppressed reports that [TopicConfig].Before dropped the message, which is now rejected.
	// Code is the reason.
	EventSuppressed EventKind = "suppressed"
	// EventExpired reports that the message reached its ExpiresAt before it was sent.
	EventExpired EventKind = "expired"
	// EventExhausted reports that the message was marked failed without another attempt. Category
	// is lease_expired, attempts_exhausted or outcome_unknown.
	EventExhausted EventKind = "exhausted"
	// EventLost reports that an outcome was discarded because another claim had taken the record.
	// If Attempt is set, the message may be delivered twice.
	EventLost EventKind = "lost"
	// EventReleased reports that the record was released without an attempt. Category is set if a
	// [Limit] throttled it.
	EventReleased EventKind = "released"
	// EventHeld reports that the record was released without an attempt because its topic or tenant
	// is held or has reached its rate limit or [TopicConfig].PerTenant, or because
	// [TopicConfig].Before deferred it. In the last case, Category is deferred.
	EventHeld EventKind = "held"
	// EventDatabaseError reports that a claim failed, or that an outcome could not be written
	// before its lease expired. Code is the SQLSTATE or another code, never the error message.
	EventDatabaseError EventKind = "database_error"
)

// Event reports something that happened in a processor; see [ProcessorConfig].OnEvent. For a
// metric, add Count to a counter labeled with Kind and Topic.
//
// Events add up to [Processor.Totals]. Claimed, Suppressed, Expired, Lost, Released, Held and
// Errors count the events of the corresponding kind. Sent, Retried, Failed and Rejected count
// attempts with that outcome, except attempts whose outcome was never written; a second event of
// kind lost or database_error reports those. Failed also includes exhausted records.
type Event struct {
	Kind      EventKind       // what happened
	Topic     string          // empty for a database error that affects several topics
	Count     int             // number of claimed records; 1 for all other kinds
	ID        int64           // record ID; zero unless the event concerns a single record
	MessageID string          // empty unless the event concerns a single record
	TenantID  string          // the record's tenant; may be empty
	Owner     string          // for EventReclaimed, the worker whose lease expired
	Category  policy.Category // reason; may be empty
	Code      string          // reason; may be empty

	// Attempt describes the transport call, or is nil if there was none. It contains private data:
	// the Delivery and the original error.
	Attempt *Attempt
}

// Attempt is one call to a [Transport].
type Attempt struct {
	// Delivery is what the transport received.
	Delivery Delivery
	// Status is the record's new status: sent, pending (to be retried), rejected or failed.
	Status Status
	// Category is the failure's category. It is empty if the message was sent.
	Category policy.Category
	// Code is the failure's code. It may be empty.
	Code string
	// RetryIn is how long until a pending record is due again.
	RetryIn time.Duration
	// ExternalID is the provider's message ID, as the transport returned it.
	ExternalID string
	// Err is the error that the transport returned. It may contain private data.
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

// Summary counts the outcomes of a processing run. Claimed is the sum of Sent, Retried, Failed,
// Rejected, Suppressed, Expired, Lost, Released and Held, plus any records whose outcome could not
// be written to the database. JSON field names match the log keys, such as "claimed" and
// "last_error".
type Summary struct {
	// Claimed counts claimed records, including those finalized without an attempt.
	Claimed int `json:"claimed"`
	// Sent counts messages that their transport accepted.
	Sent int `json:"sent"`
	// Retried counts messages that failed and will be retried.
	Retried int `json:"retried"`
	// Failed counts messages that ran out of attempts.
	Failed int `json:"failed"`
	// Rejected counts messages that failed permanently.
	Rejected int `json:"rejected"`
	// Suppressed counts messages that [TopicConfig].Before dropped. Their status is rejected, but
	// they are not included in Rejected.
	Suppressed int `json:"suppressed"`
	// Expired counts messages that reached their ExpiresAt before they were sent.
	Expired int `json:"expired"`
	// Lost counts outcomes that were discarded because another claim had taken the record.
	Lost int `json:"lost"`
	// Released counts records released without an attempt because their lease was about to expire,
	// a [Limit] throttled them, or the context was done.
	Released int `json:"released"`
	// Held counts records released without an attempt because their topic or tenant was held after
	// the claim or had reached its rate limit or [TopicConfig].PerTenant, or because
	// [TopicConfig].Before deferred them.
	Held int `json:"held"`
	// Errors counts failed claims, outcomes that could not be written in time, and database errors
	// while looking for dead letters.
	Errors int `json:"errors"`

	// Stopped says why [Processor.ProcessAll] returned while messages may still be due. It is empty
	// if none are, and in the summaries of other calls.
	Stopped StopReason `json:"stopped,omitempty"`
	// Warnings lists configuration problems, such as a lease that is too short for the batch.
	Warnings []string `json:"warnings,omitempty"`
	// LastError is the SQLSTATE or driver code of the last database error, even if a retry
	// succeeded. It never contains the error message.
	LastError string `json:"last_error,omitempty"`
}

// StopReason says why [Processor.ProcessAll] returned while messages may still be due. The next
// call continues with them.
type StopReason string

// The reasons for which [Processor.ProcessAll] stops early.
const (
	// StoppedByHold means that a topic, tenant or message type is paused, that a Breaker is open,
	// or that a provider has requested a long delay. [Lanes] says which.
	StoppedByHold StopReason = "hold"
	// StoppedByRate means that a Rate allows no message for a long time.
	StoppedByRate StopReason = "rate"
	// StoppedWithoutProgress means that messages kept coming back without finishing, because they
	// failed until their first retries were due or because a [Limit] throttled them.
	StoppedWithoutProgress StopReason = "no_progress"
	// StoppedByDatabase means that a statement failed; see [Summary].LastError.
	StoppedByDatabase StopReason = "database"
	// StoppedByContext means that the context was done.
	StoppedByContext StopReason = "context"
)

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

// String lists the nonzero fields: "claimed 3, sent 2, retried 1".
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

// LogValue returns the nonzero fields as a slog group.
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
	if s.Stopped != "" {
		attrs = append(attrs, slog.String("stopped", string(s.Stopped)))
	}
	if s.LastError != "" {
		attrs = append(attrs, slog.String("last_error", s.LastError))
	}
	return attrs
}

// Instrument observes an outbox; see [Plugin].Instrument. It supplies what tracing needs beyond
// [ProcessorConfig].OnEvent: a hook around Enqueue and a context for each attempt.
//
// Its methods are called concurrently for every message and must return quickly. They must not
// modify or retain their arguments. table is the plugin's table.
//
// No methods will be added to this interface. Future hooks will be separate interfaces that an
// Instrument can also implement.
type Instrument interface {
	// Enqueue is called before messages are written. The returned headers are added to each
	// message. A message gets none of them if it already has any one of them, from its own Headers
	// or from [Plugin].Headers, or if its headers would exceed the size limit. done is called once
	// with the results. At that point the transaction is still open and may yet roll back.
	Enqueue(
		ctx context.Context, table string, ms []Message,
	) (headers map[string]string, done func([]Receipt, error))
	// Attempt is called before a [Transport]. It returns a context derived from ctx, which is
	// passed to the transport, to OnEvent and to the Logger's handler. done is called once after
	// all of these, whatever the transport did. Status is empty if the provider was not called
	// because a [Limit] throttled the message or [TopicConfig].Before deferred or dropped it;
	// Category and Code then give the reason.
	Attempt(
		ctx context.Context, table string, d Delivery,
	) (attempt context.Context, done func(Attempt))
	// Processor is called once for each new [Processor], with defaults applied to cfg. totals is
	// [Processor.Totals]. It may be retained, and does not keep the Processor from being garbage
	// collected.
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
