package outbox

import (
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// CountReports groups the messages that p's outbox has sent since a time by their delivery reports.
//
// It is a method so that internal/health can find it among the plugins of a handle, without a name
// in the public API. Any installation will do, because p selects the outbox.
func (*installation) CountReports(
	db *gorm.DB, p Plugin, since time.Time,
) ([]store.ReportGroup, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	groups, err := in.store.CountReports(db, since)
	return groups, wrap("count delivery reports", err)
}
