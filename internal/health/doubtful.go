package health

import (
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// InDoubt narrows the filter of a redrive to the dead messages that may have arrived, and that the
// redrive may therefore send twice. It returns false if the filter cannot select any.
func InDoubt(f outbox.Filter) (_ outbox.Filter, possible bool) {
	const unknown = string(policy.CategoryOutcomeUnknown)
	possible = f.Category == "" || f.Category == unknown
	if f.Statuses != nil {
		f.Statuses = slices.DeleteFunc(slices.Clone(f.Statuses),
			func(s outbox.Status) bool { return !s.Dead() })
		possible = possible && len(f.Statuses) > 0
	}
	f.All, f.Many, f.Category = false, true, unknown
	return f, possible
}
