// Package oteloutbox reports traces and metrics of an outbox to OpenTelemetry. The traces connect
// the request that enqueues a message with its delivery in another process.
//
//	tel, err := oteloutbox.New(oteloutbox.Options{}) // the global providers
//	err = db.Use(outbox.Plugin{Instrument: tel})     // traces and metrics of this process
//	err = tel.Backlog(db)                            // in workers, and in one other process
//
// # Private data
//
// Spans, metrics and logs contain topics, types, ids, categories and codes. They never contain a
// payload, a recipient, a tenant, an idempotency key, the value of a header or the text of an
// error.
//
// # Dashboard and alerts
//
// The folder of this package has a Grafana dashboard and Prometheus alerts for the metrics. The
// file docs/telemetry.md in the repository lists all spans, attributes and metrics.
//
// # Dependencies
//
// The package is a separate module, so the outbox itself does not depend on OpenTelemetry. It
// depends only on the OpenTelemetry API, not on the SDK.
package oteloutbox

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

const scope = "github.com/gorm-outbox/outbox/oteloutbox"

// DefaultInterval is the default of [Options].Interval.
const DefaultInterval = 15 * time.Second

// Options configures a [Telemetry]. The zero value is ready to use.
type Options struct {
	// TracerProvider creates the spans. Nil: the global provider, even if it is set later.
	TracerProvider trace.TracerProvider
	// MeterProvider creates the metrics. Nil: the global provider, even if it is set later.
	MeterProvider metric.MeterProvider
	// Propagator writes the trace context to the headers of messages and reads it from them. Nil:
	// W3C Trace Context, with the headers traceparent and tracestate. Headers are stored in the
	// table and sent to brokers, so do not add baggage that contains personal data.
	Propagator propagation.TextMapPropagator
	// Parent makes the span of a delivery a child of the span that enqueued the message, so that
	// both are in one trace. False: each delivery starts its own trace, with a link to that span.
	// Retries can come hours later, when many tools have already closed the trace.
	Parent bool
	// Interval is the minimum time between two queries for [Telemetry.Backlog]. Zero: 15 s.
	Interval time.Duration
	// Database tells the outboxes of several databases apart, such as the shards of an
	// [outbox.Fleet]: with "EU", the attribute outbox.table is "EU/outbox". Each database then
	// needs a Telemetry of its own. Empty: the attribute is the name of the table.
	Database string
}

// Telemetry is an [outbox.Instrument] for OpenTelemetry. One Telemetry can serve several outboxes.
// It is safe for concurrent use.
type Telemetry struct {
	opts       Options
	tracer     trace.Tracer
	meter      metric.Meter
	metrics    metrics
	processors processors
	topics     names
	categories names

	topicsServed atomic.Pointer[map[place]*served]
}

var _ outbox.Instrument = (*Telemetry)(nil)

// New returns a Telemetry for [outbox.Plugin].Instrument. It returns [outbox.ErrInvalid] if
// Interval is negative, and another error if the meter rejects an instrument.
func New(o Options) (*Telemetry, error) {
	if o.Interval < 0 {
		return nil, fmt.Errorf(
			"oteloutbox: %w: Interval is %v, must not be negative", outbox.ErrInvalid, o.Interval,
		)
	}
	o = o.withDefaults()
	t := &Telemetry{
		opts:   o,
		tracer: o.TracerProvider.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)),
		meter:  o.MeterProvider.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL)),
		topics: names{limit: maxTopics}, categories: names{limit: maxCategories},
	}
	if err := t.metrics.create(t.meter); err != nil {
		return nil, fmt.Errorf("oteloutbox: create the metrics: %w", err)
	}
	if err := t.processors.register(t.meter); err != nil {
		return nil, fmt.Errorf("oteloutbox: create the metrics of processors: %w", err)
	}
	return t, nil
}

// label returns the value of outbox.table. The database is a part of it, because alerts and panels
// keep outboxes apart by this attribute.
func (t *Telemetry) label(table string) string {
	if t.opts.Database == "" {
		return table
	}
	return t.opts.Database + "/" + table
}

func (o Options) withDefaults() Options {
	if o.TracerProvider == nil {
		o.TracerProvider = otel.GetTracerProvider()
	}
	if o.MeterProvider == nil {
		o.MeterProvider = otel.GetMeterProvider()
	}
	if o.Propagator == nil {
		o.Propagator = propagation.TraceContext{}
	}
	if o.Interval == 0 {
		o.Interval = DefaultInterval
	}
	return o
}
