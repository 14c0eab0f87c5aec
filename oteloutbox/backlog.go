package oteloutbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"gorm.io/gorm"
)

// queryTimeout limits the query for a backlog, because the query delays the collection of all other
// metrics.
const queryTimeout = 5 * time.Second

// Backlog registers metrics for the messages waiting in db. They cover the outboxes that use this
// Telemetry as their Instrument. If there are none, Backlog returns [outbox.ErrNotInstalled].
//
// Call Backlog once per database in the processes that run processors, and in one process that does
// not, so that the metrics continue when the workers are down. Every process reports the same
// values, so aggregate with max, not sum.
//
// The values come from [outbox.Backlog], which is called at collection time, at most once per
// Interval. The metrics are absent while the database is unavailable.
func (t *Telemetry) Backlog(db *gorm.DB) error {
	if db == nil || db.Config == nil {
		return fmt.Errorf("oteloutbox: %w: the handle is nil", outbox.ErrNotInstalled)
	}
	var b backlog
	for _, installed := range db.Plugins {
		if p, ok := installed.(outbox.Plugin); ok && p.Instrument == outbox.Instrument(t) {
			b.outboxes = append(b.outboxes, p)
		}
	}
	if len(b.outboxes) == 0 {
		return fmt.Errorf(
			"oteloutbox: %w with this Instrument; call db.Use(outbox.Plugin{Instrument: …}) first",
			outbox.ErrNotInstalled,
		)
	}
	b.telemetry, b.db = t, db.Session(&gorm.Session{NewDB: true})
	if err := b.register(); err != nil {
		return fmt.Errorf("oteloutbox: create the metrics of the backlog: %w", err)
	}
	return nil
}

// backlog observes the outboxes of one database.
type backlog struct {
	telemetry  *Telemetry
	db         *gorm.DB
	outboxes   []outbox.Plugin
	messages   metric.Int64ObservableUpDownCounter
	age        metric.Float64ObservableGauge
	failing    metric.Int64ObservableGauge
	failingFor metric.Float64ObservableGauge
	blocked    metric.Int64ObservableGauge
	unserved   metric.Int64ObservableGauge
	held       metric.Int64ObservableGauge
	tenants    metric.Int64ObservableGauge

	mu      sync.Mutex
	asked   time.Time                   // time of the last query
	answers map[place]outbox.TopicStats // of the last query; without outboxes that failed
	seen    map[place]struct{}          // topics to report even when they are empty
}

// place is a topic of a table, as in the metric attributes.
type place struct{ table, topic string }

func (b *backlog) register() error {
	meter := b.telemetry.meter
	var errs [8]error
	b.messages, errs[0] = meter.Int64ObservableUpDownCounter("outbox.messages",
		metric.WithUnit("{message}"), metric.WithDescription("Messages in the table by state."))
	b.age, errs[1] = meter.Float64ObservableGauge("outbox.oldest_due.age",
		metric.WithUnit("s"), metric.WithDescription("How long the oldest message has been due."))
	b.held, errs[2] = meter.Int64ObservableGauge("outbox.topic.held",
		metric.WithDescription("1 while a topic is held for this reason, 0 otherwise."))
	b.tenants, errs[3] = meter.Int64ObservableGauge("outbox.tenants.held",
		metric.WithUnit("{tenant}"), metric.WithDescription("Held tenants in a topic."))
	b.failing, errs[4] = meter.Int64ObservableGauge("outbox.failing.messages",
		metric.WithUnit("{message}"),
		metric.WithDescription("Unfinished messages with at least one failed attempt."))
	b.failingFor, errs[5] = meter.Float64ObservableGauge("outbox.oldest_failing.age",
		metric.WithUnit("s"),
		metric.WithDescription("Time since the oldest failing message first became due."))
	b.blocked, errs[6] = meter.Int64ObservableGauge("outbox.keys.blocked",
		metric.WithUnit("{key}"),
		metric.WithDescription("Ordering keys blocked by a dead message."))
	b.unserved, errs[7] = meter.Int64ObservableGauge("outbox.topic.unserved",
		metric.WithDescription("1 while messages are waiting and no processor serves their topic."))
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	_, err := meter.RegisterCallback(b.observe, b.messages, b.age, b.held, b.tenants, b.failing,
		b.failingFor, b.blocked, b.unserved)
	return err
}

// observe never returns an error, because the SDK's periodic reader would then drop the metrics of
// the whole process.
func (b *backlog) observe(ctx context.Context, o metric.Observer) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.asked.IsZero() || time.Since(b.asked) >= b.telemetry.opts.Interval {
		answers, err := b.query(ctx)
		if err != nil {
			otel.Handle(err)
		}
		b.answers, b.asked = answers, time.Now()
	}
	for at, s := range b.answers {
		topic := semconv.MessagingDestinationName(at.topic)
		own := metric.WithAttributes(tableKey.String(at.table), topic)
		o.ObserveFloat64(b.age, s.OldestDue.Seconds(), own)
		o.ObserveInt64(b.failing, s.Failing, own)
		o.ObserveFloat64(b.failingFor, s.OldestFailing.Seconds(), own)
		o.ObserveInt64(b.blocked, s.BlockedKeys, own)
		o.ObserveInt64(b.tenants, s.HeldTenants, own)
		b.observeHold(o, s, own)
		var unserved int64
		if s.Unserved {
			unserved = 1
		}
		o.ObserveInt64(b.unserved, unserved, own)
		for state, n := range map[string]int64{
			"due": s.Due, "scheduled": s.Scheduled, "processing": s.Processing,
			"lease_expired": s.LeaseExpired, "rejected": s.Rejected, "failed": s.Failed,
			"blocked": s.Blocked,
		} {
			o.ObserveInt64(b.messages, n, own, metric.WithAttributes(stateKey.String(state)))
		}
	}
	return nil
}

// observeHold reports 0 or 1 for every reason, so that an alert ends when the hold ends.
func (b *backlog) observeHold(o metric.Observer, s outbox.TopicStats, own metric.ObserveOption) {
	for _, reason := range []policy.HoldReason{
		policy.HoldPaused, policy.HoldRateLimited, policy.HoldBreakerOpen,
		"refused", // set by workers of earlier versions
	} {
		var held int64
		if s.Held && s.HeldReason == reason {
			held = 1
		}
		o.ObserveInt64(b.held, held, own, metric.WithAttributes(holdKey.String(string(reason))))
	}
}

// query returns the statistics of all outboxes. It includes empty topics if this process delivers
// them or if they had messages before, so that their time series continue.
func (b *backlog) query(ctx context.Context) (map[place]outbox.TopicStats, error) {
	ctx, cancel := context.WithTimeout(Quiet(ctx), queryTimeout)
	defer cancel()
	answers := map[place]outbox.TopicStats{}
	var errs []error
	for _, p := range b.outboxes {
		stats, err := p.Backlog(b.db.WithContext(ctx))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		table := b.telemetry.label(cmp.Or(p.Table, outbox.DefaultTable))
		for _, topic := range b.telemetry.processors.topics(table) {
			stats = append(stats, outbox.TopicStats{Topic: topic})
		}
		for at := range b.seen {
			if at.table == table {
				stats = append(stats, outbox.TopicStats{Topic: at.topic})
			}
		}
		for _, s := range stats {
			at := place{table, b.telemetry.topics.admit(s.Topic)}
			answers[at] = sum(answers[at], s)
		}
	}
	if b.seen == nil {
		b.seen = map[place]struct{}{}
	}
	for at := range answers {
		b.seen[at] = struct{}{}
	}
	return answers, errors.Join(errs...)
}

// sum adds the statistics of topics that are reported under one name.
func sum(a, b outbox.TopicStats) outbox.TopicStats {
	a.Due += b.Due
	a.Scheduled += b.Scheduled
	a.Processing += b.Processing
	a.LeaseExpired += b.LeaseExpired
	a.Rejected += b.Rejected
	a.Failed += b.Failed
	a.Blocked += b.Blocked
	a.BlockedKeys += b.BlockedKeys
	a.Failing += b.Failing
	a.OldestDue = max(a.OldestDue, b.OldestDue)
	a.OldestFailing = max(a.OldestFailing, b.OldestFailing)
	a.HeldTenants += b.HeldTenants
	if b.Held {
		a.Held, a.HeldReason = true, b.HeldReason
	}
	return a
}
