package oteloutbox

import (
	"context"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

// Enqueue implements [outbox.Instrument]. It starts a span for the call and returns the span's
// context as message headers. The span ends before the transaction does.
func (t *Telemetry) Enqueue(
	ctx context.Context, table string, ms []outbox.Message,
) (map[string]string, func([]outbox.Receipt, error)) {
	began := time.Now()
	table = t.label(table)
	name, topic := enqueueName, commonTopic(ms)
	start := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindProducer), enqueueStart}
	if topic != "" {
		name += " " + topic
		start = append(start, trace.WithAttributes(semconv.MessagingDestinationName(topic)))
	}
	ctx, span := t.tracer.Start(ctx, name, start...)
	headers := propagation.MapCarrier{}
	t.opts.Propagator.Inject(ctx, headers)
	return headers, func(rs []outbox.Receipt, err error) {
		t.metrics.enqueued(ctx, t.enqueueLabels(table, topic, err), time.Since(began))
		for topic, n := range written(ms, rs) {
			t.metrics.sent.Add(ctx, n, t.metrics.set(t.enqueueLabels(table, topic, err)))
		}
		endEnqueue(span, table, ms, rs, err)
	}
}

const enqueueName = "enqueue"

var enqueueStart = trace.WithAttributes(
	system, semconv.MessagingOperationName(enqueueName), semconv.MessagingOperationTypeSend,
)

// enqueueLabels omits the topic of an invalid call, because the topic can be any text.
func (t *Telemetry) enqueueLabels(table, topic string, err error) labels {
	l := labels{table: table, operation: enqueueName, failure: enqueueError(err)}
	if topic != "" && l.failure != invalid {
		l.topic = t.topics.admit(topic)
	}
	return l
}

// commonTopic returns the topic of all messages, or an empty text if they have several. The
// messages are not validated yet, so it also returns an empty text for an invalid topic: exporters
// lose a whole batch of spans if one text is not UTF-8.
func commonTopic(ms []outbox.Message) string {
	topic := ms[0].Topic
	for _, m := range ms[1:] {
		if m.Topic != topic {
			return ""
		}
	}
	if len(topic) > maxTopicSize || !utf8.ValidString(topic) {
		return ""
	}
	return topic
}

// maxTopicSize is the maximum size in bytes of a topic that Enqueue accepts.
const maxTopicSize = 200 * utf8.UTFMax

// written counts messages by topic, without those that had been enqueued before. If there are no
// receipts, the call has failed, and all messages count.
func written(ms []outbox.Message, rs []outbox.Receipt) map[string]int64 {
	counts := map[string]int64{}
	for i, m := range ms {
		if len(rs) == 0 || rs[i].New {
			counts[m.Topic]++
		}
	}
	return counts
}

// invalid is the error.type of a call that was rejected before any SQL.
const invalid = "invalid"

// enqueueError returns the error.type of a call. The text of the error can contain private data.
func enqueueError(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, outbox.ErrInvalid):
		return invalid
	case errors.Is(err, outbox.ErrNoTransaction):
		return "no_transaction"
	default:
		return "database"
	}
}

func endEnqueue(
	span trace.Span, table string, ms []outbox.Message, rs []outbox.Receipt, err error,
) {
	defer span.End()
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(tableKey.String(table))
	if len(ms) > 1 {
		span.SetAttributes(semconv.MessagingBatchMessageCount(len(ms)))
	}
	if err != nil {
		span.SetStatus(codes.Error, "")
		span.SetAttributes(semconv.ErrorTypeKey.String(enqueueError(err)))
		return
	}
	if len(rs) == 1 {
		span.SetAttributes(semconv.MessagingMessageID(rs[0].MessageID))
	}
	repeated := 0
	for _, r := range rs {
		if !r.New {
			repeated++
		}
	}
	if repeated > 0 {
		span.SetAttributes(repeatedKey.Int(repeated))
	}
}
