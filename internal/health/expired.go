package health

import (
	"slices"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// LeftAsExpired returns the messages that a redrive with this filter leaves out because they have
// expired, by cause.
func LeftAsExpired(
	db *gorm.DB, p outbox.Plugin, f outbox.Filter,
) (groups []outbox.FailureGroup, err error) {
	statuses := f.Statuses
	f.All, f.Limit, f.PastExpiry = false, 0, true
	f.Statuses = slices.DeleteFunc(slices.Clone(statuses),
		func(s outbox.Status) bool { return !s.Dead() })
	if statuses == nil || len(f.Statuses) > 0 {
		groups, err = p.Failures(db, f)
	}
	if err != nil || !slices.Contains(statuses, outbox.StatusPending) {
		return groups, err
	}
	f.Statuses = []outbox.Status{outbox.StatusPending}
	waiting, err := p.Failing(db, f)
	return append(groups, waiting...), err
}
