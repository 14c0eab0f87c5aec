package oteloutbox

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
)

// system is the value of messaging.system, from the semantic conventions for messaging.
var system = semconv.MessagingSystemKey.String("gorm_outbox")

// Attributes that the semantic conventions do not define.
const (
	tableKey       = attribute.Key("outbox.table")
	recordKey      = attribute.Key("outbox.record.id")
	typeKey        = attribute.Key("outbox.message.type")
	attemptKey     = attribute.Key("outbox.attempt")
	maxAttemptsKey = attribute.Key("outbox.max_attempts")
	statusKey      = attribute.Key("outbox.status")
	codeKey        = attribute.Key("outbox.code")
	retryKey       = attribute.Key("outbox.retry_in")
	repeatedKey    = attribute.Key("outbox.repeated")
	outcomeKey     = attribute.Key("outbox.outcome")
	stateKey       = attribute.Key("outbox.state")
	holdKey        = attribute.Key("outbox.hold")
)

// Histogram boundaries in seconds. The semantic conventions recommend those for operations.
var (
	operationBuckets = []float64{
		0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10,
	}
	waitBuckets = []float64{
		0.005, 0.025, 0.1, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600, 21600, 86400,
	}
)

// metrics are the instruments for enqueues and attempts.
type metrics struct {
	sent      metric.Int64Counter
	operation metric.Float64Histogram
	process   metric.Float64Histogram
	wait      metric.Float64Histogram
	latency   metric.Float64Histogram
	sets      sync.Map // labels → metric.MeasurementOption; names limits their number
}

func (m *metrics) create(meter metric.Meter) error {
	sent, err := meter.Int64Counter("messaging.client.sent.messages",
		metric.WithUnit("{message}"), metric.WithDescription("Messages written to the outbox."))
	errs := []error{err}
	m.sent = sent
	seconds := func(name, description string, buckets []float64) metric.Float64Histogram {
		h, err := meter.Float64Histogram(
			name, metric.WithUnit("s"), metric.WithDescription(description),
			metric.WithExplicitBucketBoundaries(buckets...),
		)
		errs = append(errs, err)
		return h
	}
	m.operation = seconds("messaging.client.operation.duration",
		"Duration of an Enqueue or EnqueueAll call.", operationBuckets)
	m.process = seconds("messaging.process.duration",
		"Duration of an attempt to deliver a message.", operationBuckets)
	m.wait = seconds("outbox.message.wait",
		"Time from when a message is due to its first attempt.", waitBuckets)
	m.latency = seconds("outbox.message.latency",
		"Time from enqueueing a message until its transport accepted it.", waitBuckets)
	return errors.Join(errs...)
}

func (m *metrics) enqueued(ctx context.Context, l labels, took time.Duration) {
	m.operation.Record(ctx, took.Seconds(), m.set(l))
}

// labels are the attributes of a measurement. Empty ones are omitted.
type labels struct{ table, topic, operation, status, failure string }

// set returns the attributes of l. It caches them, because creating them costs more than a
// measurement.
func (m *metrics) set(l labels) metric.MeasurementOption {
	if known, ok := m.sets.Load(l); ok {
		return known.(metric.MeasurementOption) //nolint:forcetypeassert // nothing else is stored
	}
	attrs := []attribute.KeyValue{tableKey.String(l.table)}
	if l.operation != "" {
		attrs = append(attrs, system, semconv.MessagingOperationName(l.operation))
	}
	if l.operation == enqueueName {
		attrs = append(attrs, semconv.MessagingOperationTypeSend)
	}
	for _, a := range []attribute.KeyValue{
		semconv.MessagingDestinationName(l.topic), statusKey.String(l.status),
		semconv.ErrorTypeKey.String(l.failure),
	} {
		if a.Value.AsString() != "" {
			attrs = append(attrs, a)
		}
	}
	option := metric.WithAttributeSet(attribute.NewSet(attrs...))
	m.sets.Store(l, option)
	return option
}
