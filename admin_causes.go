package outbox

import (
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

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
