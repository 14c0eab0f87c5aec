package health

import (
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// installation has the queries that are not part of the public API. It is implemented by the plugin
// that the root package registers for each outbox. Any of these will do, because p selects the
// outbox.
type installation interface {
	CountReports(db *gorm.DB, p outbox.Plugin, since time.Time) ([]store.ReportGroup, error)
	RejectedOrExpired(
		db *gorm.DB, p outbox.Plugin, topic string, since time.Time, limit int,
	) ([]outbox.TenantFailures, error)
	CountExpired(db *gorm.DB, p outbox.Plugin, f outbox.Filter) (n int64, capped bool, err error)
	EarliestExpiry(db *gorm.DB, p outbox.Plugin, f outbox.Filter, copies bool) (time.Time, error)
	ExplainWithoutText(db *gorm.DB, p outbox.Plugin, id int64) (string, error)
	KeyHolders(
		db *gorm.DB, p outbox.Plugin, o outbox.Operation, destinations bool,
	) ([]store.KeyHolder, error)
}

func installed(db *gorm.DB) (installation, error) {
	for _, plugin := range db.Plugins {
		if in, ok := plugin.(installation); ok {
			return in, nil
		}
	}
	return nil, outbox.ErrNotInstalled
}

// ExplainWithoutText is like [outbox.Explain] but leaves out the text of the last error, which can
// quote the recipient.
func ExplainWithoutText(db *gorm.DB, p outbox.Plugin, id int64) (string, error) {
	in, err := installed(db)
	if err != nil {
		return "", err
	}
	return in.ExplainWithoutText(db, p, id)
}
