package cost

import (
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestTheSummaryOfASmallTenantReadsLittleOnMySQL(t *testing.T) {
	rig.Long(t, "large tables")
	const records = 30_000
	d := &database{engine: mysqlEngine, dsn: mysqlEngine.start(t)(t), scale: 1}
	d.connect(t, outbox.Plugin{}, nil)
	fill := func(d *database, t *testing.T, db *gorm.DB) {
		then := fmt.Sprintf(d.ago, "1800")
		d.insert(t, db, records, then, columns{
			"status": "'sent'", "sent_at": then,
			"tenant_id": "CASE WHEN n % 1000 = 0 THEN 'small' ELSE 'large' END",
		})
		d.updateStatistics(t, db)
	}
	summary := func(w *world) error {
		stats, err := outbox.StatsByPeriod(w.db, outbox.PeriodOptions{
			TenantID: "small", From: time.Now().Add(-time.Hour), To: time.Now(),
		})
		return yes(stats.Sent == records/1000, err)
	}
	got := d.measure(t, layout{prepare: fill, entries: []entry{{call: summary}}})[0]
	require.NoError(t, got.err)
	require.Less(t, got.rows, records/10)
}
