package outbox

import "gorm.io/gorm"

// CountExpired counts the messages that match a filter and have ended as expired, whatever its
// Statuses. It has the limits of a count by [Search], and sets capped if it has reached one. It is
// a method so that internal/health can find it.
func (*installation) CountExpired(
	db *gorm.DB, p Plugin, f Filter,
) (n int64, capped bool, err error) {
	f.All, f.Statuses = false, []Status{StatusExpired}
	in, selection, err := p.enter(db, f, access{purpose: toCount})
	if err != nil {
		return 0, false, err
	}
	n, capped, err = in.store.CountExpired(db, selection, maxTotal, searchFor)
	return n, capped, wrap("count expired messages", err)
}
