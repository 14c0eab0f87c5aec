package health

import (
	"slices"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// maxNamed is the largest page that List returns.
const maxNamed = 1000

// Overlaps returns a test for the lanes that can have some of the messages that a filter selects.
// If the filter has IDs, it reads their records. The result is only a hint, so no lane passes if
// that fails.
func Overlaps(db *gorm.DB, p outbox.Plugin, f outbox.Filter) func(outbox.Lane) bool {
	if f.IDs == nil {
		agree := func(a, b string) bool { return a == "" || b == "" || a == b }
		return func(l outbox.Lane) bool {
			return agree(l.Topic, f.Topic) && agree(l.TenantID, f.TenantID) && agree(l.Type, f.Type)
		}
	}
	named := outbox.Filter{IDs: f.IDs, Topic: f.Topic, TenantID: f.TenantID, Limit: maxNamed}
	records, _ := p.List(db, outbox.ListOptions{Filter: named})
	return func(l outbox.Lane) bool {
		return slices.ContainsFunc(records, func(m outbox.Record) bool {
			return Covers(l, LaneOf(m))
		})
	}
}

// Covers reports whether a lane has every message with the topic, tenant and type of selected.
func Covers(l, selected outbox.Lane) bool {
	return l.Topic == selected.Topic && (l.Type == "" || l.Type == selected.Type) &&
		(l.TenantID == "" || l.TenantID == selected.TenantID)
}

// LaneOf returns the topic, tenant and type of a record.
func LaneOf(m outbox.Record) outbox.Lane {
	return outbox.Lane{Topic: m.Topic, TenantID: m.TenantID, Type: m.Type}
}

// NamedLimits is how many limits a page or a command names. Every tenant can have one.
const NamedLimits = 10

// Limits returns those of the rates whose lanes pass a test.
func Limits(rates []outbox.TenantRate, test func(outbox.Lane) bool) (limits []outbox.TenantRate) {
	for _, r := range rates {
		if test(outbox.Lane{Topic: r.Topic, TenantID: r.TenantID}) {
			limits = append(limits, r)
		}
	}
	return limits
}
