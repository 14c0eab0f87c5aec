package main

import (
	"context"

	"github.com/gorm-outbox/outbox"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"gorm.io/gorm"
)

// countUndelivered counts a topic's bounces and reported failures, for the alert in
// reports.rules.yml. The outbox's own metrics count those messages as sent.
func countUndelivered(plugin *outbox.Plugin, meter metric.Meter, topic string) error {
	counter, err := meter.Int64Counter("outbox.undelivered")
	if err != nil {
		return err
	}
	label := metric.WithAttributes(attribute.String("messaging.destination.name", topic))
	counter.Add(context.Background(), 0, label) // so that Prometheus sees the first increase
	if plugin.Undelivered == nil {
		plugin.Undelivered = map[string]func(*gorm.DB, outbox.Record) error{}
	}
	fallBack := plugin.Undelivered[topic]
	plugin.Undelivered[topic] = func(tx *gorm.DB, r outbox.Record) error {
		counter.Add(tx.Statement.Context, 1, label)
		if fallBack == nil {
			return nil
		}
		return fallBack(tx, r)
	}
	return nil
}
