package outbox

import "gorm.io/gorm"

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
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	selection, err := in.selection(f)
	if !selection.Unfinished() {
		selection, err = in.failuresSelection(f)
	}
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
