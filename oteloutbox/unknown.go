package oteloutbox

import (
	"context"
	"maps"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// unknownTypes reports the types for which this process has recently had no handler, so that alerts
// can name them.
type unknownTypes struct {
	mu   sync.Mutex
	seen map[unknownType]time.Time // when it last failed
}

// unknownType is a type that a consumer or a topic could not handle.
type unknownType struct {
	owner, topic attribute.KeyValue // the owner is a consumer or a table
	name         string
}

// add records a failure. Producers choose the types, so only a limited number is kept.
func (u *unknownTypes) add(t unknownType) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if _, known := u.seen[t]; known || len(u.seen) < maxUnknownTypes {
		u.seen[t] = time.Now()
	}
}

func (u *unknownTypes) register(meter metric.Meter) error {
	u.seen = map[unknownType]time.Time{}
	gauge, err := meter.Int64ObservableGauge("outbox.type.unknown",
		metric.WithDescription("1 if this type has found no handler in the last 15 minutes."))
	if err != nil {
		return err
	}
	_, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		u.mu.Lock()
		defer u.mu.Unlock()
		maps.DeleteFunc(u.seen, func(_ unknownType, at time.Time) bool {
			return time.Since(at) > recently
		})
		for t := range u.seen {
			name := typeKey.String(t.name)
			o.ObserveInt64(gauge, 1, metric.WithAttributes(t.owner, t.topic, name))
		}
		return nil
	}, gauge)
	return err
}
