package oteloutbox

import (
	"context"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/observe"
	"github.com/gorm-outbox/outbox/internal/remedy"
	"github.com/gorm-outbox/outbox/policy"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"
)

const (
	processName = "process"
	maxText     = 200 // characters in an attribute of a consumer's span
)

// clean makes a producer's text valid, because exporters lose a whole batch of spans if one string
// is not UTF-8.
func clean(text string) string { return policy.Clean(text, maxText) }

// process is one attempt of a consumer.
type process struct {
	group *group
	began time.Time

	mu   sync.Mutex // a Convert that hangs is left behind
	span trace.Span

	topic, eventType string
}

// Attempt implements [observe.Consumer].
func (g *group) Attempt() observe.Attempt { return &process{group: g, began: time.Now()} }

// Trace implements [observe.Attempt].
func (p *process) Trace(ctx context.Context, d outbox.Delivery) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.topic, p.eventType = d.Topic, d.Type
	ctx, p.span = p.group.telemetry.startConsumerSpan(ctx, p.group.span, d.Headers)
	if p.span.IsRecording() {
		p.span.SetAttributes(
			system, semconv.MessagingOperationName(processName),
			semconv.MessagingOperationTypeProcess, p.group.name,
			semconv.MessagingDestinationName(clean(d.Topic)), typeKey.String(clean(d.Type)),
			semconv.MessagingMessageID(clean(d.MessageID)), attemptKey.Int(d.Attempt),
		)
	}
	return ctx
}

// End implements [observe.Attempt].
func (p *process) End(
	ctx context.Context, outcome observe.Outcome, category policy.Category, code string,
) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	g, result := p.group, p.group.succeeded
	g.locked(func() { g.events[outcome]++ })
	// An attempt that a stop interrupts has not failed, or every deploy would show errors.
	failed := category != "" && outcome != observe.Released
	failure := clean(string(category))
	if failed {
		errorType := semconv.ErrorTypeKey.String(g.telemetry.consumers.categories.admit(failure))
		result = []metric.RecordOption{metric.WithAttributes(g.name, errorType)}
	}
	if remedy.LacksHandler(category, code) {
		topic := semconv.MessagingDestinationName(clean(p.topic))
		g.telemetry.unknownTypes.add(unknownType{g.name, topic, clean(p.eventType)})
	}
	if p.span != nil {
		if failed || p.span.IsRecording() { // for the log, and for an exemplar
			ctx = trace.ContextWithSpan(ctx, p.span)
		}
		p.endSpan(outcome, failed, failure, code)
	}
	g.telemetry.consumers.duration.Record(ctx, time.Since(p.began).Seconds(), result...)
	return ctx
}

func (p *process) endSpan(outcome observe.Outcome, failed bool, category, code string) {
	if p.span.IsRecording() {
		p.span.SetAttributes(outcomeKey.String(string(outcome)))
		if failed {
			p.span.SetStatus(codes.Error, "")
			p.span.SetAttributes(semconv.ErrorTypeKey.String(category), codeKey.String(clean(code)))
		}
	}
	p.span.End()
}
