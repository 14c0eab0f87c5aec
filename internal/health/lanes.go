package health

import (
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// maxNamed is the largest page that Search returns.
const maxNamed = 1000

// Overlaps returns a test for the lanes that can have some of the messages that a filter selects.
// If the filter names its messages, it searches for their records, and goes by the filter alone if
// that search stops early. The result is only a hint, so no lane passes if the search fails.
func Overlaps(db *gorm.DB, p outbox.Plugin, f outbox.Filter) func(outbox.Lane) bool {
	byFilter := func(l outbox.Lane) bool { return overlap(l, f) }
	if f.IDs == nil && f.MessageID == "" && f.IdempotencyKey == "" {
		return byFilter
	}
	named := outbox.Filter{
		IDs: f.IDs, MessageID: f.MessageID, IdempotencyKey: f.IdempotencyKey,
		Topic: f.Topic, TenantID: f.TenantID, Limit: maxNamed,
	}
	found, _ := p.Search(db, outbox.SearchOptions{Filter: named})
	if found.Next.ID != 0 {
		return byFilter
	}
	return func(l outbox.Lane) bool {
		return slices.ContainsFunc(found.Records, func(m outbox.Record) bool {
			return Covers(l, LaneOf(m))
		})
	}
}

// overlap reports whether a message in a lane can have the topic, tenant and type of a filter.
func overlap(l outbox.Lane, f outbox.Filter) bool {
	agree := func(a, b string) bool { return a == "" || b == "" || a == b }
	return agree(l.Topic, f.Topic) && agree(l.TenantID, f.TenantID) && agree(l.Type, f.Type)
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

// Select returns the filter for the messages of a lane.
func Select(l outbox.Lane) outbox.Filter {
	return outbox.Filter{Topic: l.Topic, TenantID: l.TenantID, Type: l.Type}
}

// StillHeld returns the lanes that keep holding messages of a lane after that one is resumed: the
// holds of wider lanes, and the pauses of those that share only some messages with it.
func StillHeld(all []outbox.LaneState, resumed outbox.Lane) (held []outbox.LaneState) {
	for _, l := range all {
		partly := l.Reason == policy.HoldPaused && overlap(l.Lane, Select(resumed))
		if l.Lane != resumed && (partly || Covers(l.Lane, resumed)) {
			held = append(held, l)
		}
	}
	return held
}
