package outbox

import (
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// FailureGroup counts dead or failing messages with the same topic, type, category and code. JSON
// field names are snake_case.
type FailureGroup struct {
	// Topic is the topic of the messages.
	Topic string `json:"topic"`
	// Type is the message type. It may be empty, but a [Filter] without a Type selects all types.
	Type string `json:"type"`
	// Category is the category of the last failed attempt.
	Category string `json:"category"`
	// Code is the code of the last failed attempt. It is empty if the error had no code; select
	// such messages with Filter.NoCode.
	Code string `json:"code"`
	// Count is the number of messages.
	Count int64 `json:"count"`
	// First is the earliest time at which a message in the group died or, for [Failing], first
	// became due.
	First time.Time `json:"first"`
	// Last is the latest such time.
	Last time.Time `json:"last"`
	// SampleID is the ID of one of the newest records, for use with [Get] and [Explain].
	SampleID int64 `json:"sample_id"`
	// Capped reports that counting stopped at the filter's Limit, so older dead messages are
	// missing. It has the same value in every group of a result.
	Capped bool `json:"capped"`
}

// Failures groups the dead (rejected and failed) messages that match f by cause, largest group
// first. Filter{All: true} selects all of them. To retry a group, pass its fields to [Redrive] as a
// filter, and set Many. Like Redrive, Failures skips suppressed messages, unless the filter selects
// them explicitly. The Category suppressed alone does not select replaced messages.
//
// Failures counts at most f.Limit messages (100,000 by default), and scans them starting with the
// most recent to die.
func Failures(db *gorm.DB, f Filter) ([]FailureGroup, error) { return Plugin{}.Failures(db, f) }

// Failures is like the package-level [Failures] but uses the plugin's table.
func (p Plugin) Failures(db *gorm.DB, f Filter) ([]FailureGroup, error) {
	in, selection, err := p.enterFailures(db, f, false)
	if err != nil {
		return nil, err
	}
	found, err := in.store.Failures(db, selection, f.Limit, false)
	return failureGroups(found), wrap("failures", err)
}

// Failing groups unfinished messages that have a failed attempt by the cause of their last failure,
// largest group first.
//
// A group's times are when its messages first became due. For each topic, Failing counts at most
// f.Limit messages (100,000 by default), oldest first. Filter{All: true} selects all failing
// messages.
func Failing(db *gorm.DB, f Filter) ([]FailureGroup, error) { return Plugin{}.Failing(db, f) }

// Failing is like the package-level [Failing] but uses the plugin's table.
func (p Plugin) Failing(db *gorm.DB, f Filter) ([]FailureGroup, error) {
	in, selection, err := p.enterFailures(db, f, true)
	if err != nil {
		return nil, err
	}
	found, err := in.store.Failing(db, selection, f.Limit, false)
	return failureGroups(found), wrap("failing", err)
}

func failureGroups(found []store.TenantFailures) (groups []FailureGroup) {
	for _, group := range found {
		groups = append(groups, FailureGroup(group.FailureGroup))
	}
	return groups
}

// TenantFailures counts the messages of one tenant that have the same cause. In JSON, tenant_id is
// beside the fields of the group.
type TenantFailures struct {
	FailureGroup

	// TenantID is empty if the application has no tenants.
	TenantID string `json:"tenant_id"`
}

// FailuresByTenant is like [Failures], but has a group for each tenant of a cause. If f.Statuses
// are all pending or processing, it is like [Failing] instead. It scans what they do.
func (p Plugin) FailuresByTenant(db *gorm.DB, f Filter) ([]TenantFailures, error) {
	in, selection, err := p.enterFailures(db, f, f.unfinished())
	if err != nil {
		return nil, err
	}
	read := in.store.Failures
	if f.unfinished() {
		read = in.store.Failing
	}
	found, err := read(db, selection, f.Limit, true)
	return tenantFailures(found), wrap("failures", err)
}

func tenantFailures(found []store.TenantFailures) (groups []TenantFailures) {
	for _, g := range found {
		groups = append(groups, TenantFailures{FailureGroup(g.FailureGroup), g.TenantID})
	}
	return groups
}

// CauseFailures counts the messages that have the same cause, and names their largest tenants. In
// JSON, tenants is beside the fields of the group.
type CauseFailures struct {
	FailureGroup

	// Tenants are the ten tenants with most of these messages, largest first, and by name if
	// their counts are equal.
	Tenants []TenantCount `json:"tenants"`
}

// TenantCount counts the messages of one tenant.
type TenantCount struct {
	// TenantID is empty if the application has no tenants.
	TenantID string `json:"tenant_id"`
	// Count is the number of messages, at least one.
	Count int64 `json:"count"`
}

// FailuresByCause is like [Plugin.FailuresByTenant], but returns one group for each cause, with its
// total and its ten largest tenants. Its result stays small however many tenants are failing. It
// scans what FailuresByTenant does, and returns the same errors.
func FailuresByCause(db *gorm.DB, f Filter) ([]CauseFailures, error) {
	return Plugin{}.FailuresByCause(db, f)
}

// FailuresByCause is like the package-level [FailuresByCause] but uses the plugin's table.
func (p Plugin) FailuresByCause(db *gorm.DB, f Filter) (causes []CauseFailures, err error) {
	in, selection, err := p.enterFailures(db, f, f.unfinished())
	if err != nil {
		return nil, err
	}
	found, err := in.store.FailuresByCause(db, selection, f.Limit)
	for _, g := range found {
		c := CauseFailures{FailureGroup: FailureGroup(g.FailureGroup)}
		for _, t := range g.Tenants {
			c.Tenants = append(c.Tenants, TenantCount(t))
		}
		causes = append(causes, c)
	}
	return causes, wrap("failures", err)
}

// enterFailures is enter for a function that groups the dead messages or, with waiting, the
// unfinished ones that have failed.
func (p Plugin) enterFailures(
	db *gorm.DB, f Filter, waiting bool,
) (*installation, store.Filter, error) {
	a := access{purpose: toCount, adapt: failedOnly}
	err := f.onlyStatuses("Failures counts rejected and failed records", Status.Dead)
	if waiting {
		a = access{purpose: toCount, reach: unfinishedOnly}
		open := func(s Status) bool { return !s.Terminal() }
		err = f.onlyStatuses("Failing counts pending and processing records", open)
	}
	if err != nil {
		return nil, store.Filter{}, err
	}
	return p.enter(db, f, a)
}

func unfinishedOnly(_ *installation, selection store.Filter) (store.Filter, error) {
	if selection.Statuses == nil {
		selection.Statuses = []Status{StatusPending, StatusProcessing}
	}
	return selection, nil
}

// unfinished reports whether f selects only pending or processing records.
func (f Filter) unfinished() bool { return store.Filter{Statuses: f.Statuses}.Unfinished() }
