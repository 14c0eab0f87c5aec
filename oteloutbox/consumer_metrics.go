package oteloutbox

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// consumers reads the state of all consumers when metrics are collected.
type consumers struct {
	names      names
	categories names // apart from those of processors, whose limit they must not use up

	mu     sync.Mutex
	byName map[string]*group

	events, errors metric.Int64ObservableCounter
	stuck          metric.Float64ObservableGauge
	// duration is not messaging.process.duration, because queries of that expect only processors.
	duration metric.Float64Histogram
}

func (c *consumers) register(meter metric.Meter) error {
	c.names.limit, c.categories.limit = maxConsumers, maxCategories
	c.byName = map[string]*group{}
	var errs [4]error
	c.events, errs[0] = meter.Int64ObservableCounter("outbox.consumer.events",
		metric.WithUnit("{event}"), metric.WithDescription("Attempts of consumers by outcome."))
	c.errors, errs[1] = meter.Int64ObservableCounter("outbox.consumer.errors",
		metric.WithUnit("{error}"),
		metric.WithDescription("Failures of a consumer's broker, at most one in ten seconds."))
	c.stuck, errs[2] = meter.Float64ObservableGauge("outbox.consumer.stuck.age",
		metric.WithUnit("s"), metric.WithDescription(
			"Longest time for which a running consumer has held an event that failed or hangs."))
	c.duration, errs[3] = meter.Float64Histogram("outbox.consumer.duration",
		metric.WithUnit("s"), metric.WithDescription("Duration of a consumer's attempt."),
		metric.WithExplicitBucketBoundaries(operationBuckets...))
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	_, err := meter.RegisterCallback(c.observe, c.events, c.errors, c.stuck)
	return err
}

// named returns the group with a name, and creates it if necessary.
func (c *consumers) named(t *Telemetry, name string) *group {
	name = t.label(c.names.admit(clean(name)))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] == nil {
		c.byName[name] = newGroup(t, name)
	}
	return c.byName[name]
}

func (c *consumers) observe(_ context.Context, o metric.Observer) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, g := range c.byName {
		c.observeGroup(o, g)
	}
	return nil
}

func (c *consumers) observeGroup(o metric.Observer, g *group) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for outcome, n := range g.events {
		key := outcomeKey.String(string(outcome))
		o.ObserveInt64(c.events, n, metric.WithAttributes(g.name, key))
	}
	o.ObserveInt64(c.errors, g.errors, metric.WithAttributes(g.name))
	// The absence of the age shows that a consumer is down. receive.Handle reports no start.
	if g.started > 0 && g.stopped == g.started {
		return
	}
	var age time.Duration
	for since := range g.stuck {
		age = max(age, time.Since(*since))
	}
	o.ObserveFloat64(c.stuck, age.Seconds(), metric.WithAttributes(g.name))
}
