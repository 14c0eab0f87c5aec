package outbox

import (
	"time"

	"gorm.io/gorm"
)

// Like CountReports, these are methods so that internal/health can find them.

// RejectedOrExpired groups the messages that [TopicStats].Rejecting is about by cause and tenant.
// It reads at most limit of them, the latest first.
func (*installation) RejectedOrExpired(
	db *gorm.DB, p Plugin, topic string, since time.Time, limit int,
) (groups []TenantFailures, err error) {
	f := Filter{Topic: topic, EndedFrom: since, Statuses: []Status{StatusRejected, StatusExpired}}
	in, selection, err := p.enter(db, f, access{purpose: toCount, adapt: failedOnly})
	if err != nil {
		return nil, err
	}
	found, err := in.store.Failures(db, selection, limit, true)
	for _, g := range found {
		groups = append(groups, TenantFailures{FailureGroup(g.FailureGroup), g.TenantID})
	}
	return groups, wrap("failures", err)
}

// EarliestExpiry returns when the first of the messages expires that [Redrive] would send or, with
// copies, that [SendAgain] would. It is zero if none of them expires.
func (*installation) EarliestExpiry(
	db *gorm.DB, p Plugin, f Filter, copies bool,
) (time.Time, error) {
	adapt := failedOnly
	if copies {
		adapt = sentOnly
	}
	in, selection, err := p.enter(db, f, access{purpose: toCount, adapt: adapt})
	if err == nil && !copies {
		selection, err = in.resolveSuppressed(db, f, selection)
	}
	if err != nil {
		return time.Time{}, err
	}
	at, err := in.store.EarliestExpiry(db, selection)
	return at, wrap("find the earliest expiry", err)
}
