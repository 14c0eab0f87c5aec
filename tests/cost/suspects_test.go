package cost

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The overview names the tenants behind retries and bounces. A minute of refreshes may read a fifth
// more than the statistics alone.
func TestNamingTenantsAddsLittleToTheOverview(t *testing.T) {
	rig.Long(t, "large tables")
	for _, e := range []engine{postgresEngine, mysqlEngine} {
		t.Run(e.name, func(t *testing.T) {
			d := &database{engine: e, dsn: e.start(t)(t), scale: 1}
			d.connect(t, outbox.Plugin{}, nil)
			stats := func(w *world) error { return some(outbox.StatsUpTo(w.db, 10_000)) }
			got := d.measure(t, layout{prepare: addTrouble, entries: []entry{{call: stats}, {call: refreshOverview}}})
			t.Logf("%d rows for the statistics, and %d for %d refreshes", got[0].rows, got[1].rows, refreshes)
			require.NoError(t, errors.Join(got[0].err, got[1].err))
			require.LessOrEqual(t, float64(got[1].rows), 1.2*refreshes*float64(got[0].rows))
		})
	}
}

const refreshes = 12

func refreshOverview(w *world) error {
	h := w.dashboard()
	for range refreshes {
		page, err := request(h, http.MethodGet, "/", "")
		if err != nil {
			return err
		}
		require.Contains(w.t, page.Body.String(), "1,931 of them for")
		require.Contains(w.t, page.Body.String(), "100 have the code 5.1.1")
		time.Sleep(5 * time.Second)
	}
	return nil
}

// addTrouble adds an hour with 22 % of bounces, and the retries of one tenant's broken endpoint.
func addTrouble(d *database, t *testing.T, db *gorm.DB) {
	then := fmt.Sprintf(d.ago, "1800")
	d.insert(t, db, 4000, then, columns{
		"status": "'sent'", "sent_at": then, "report_code": "'5.1.1'",
		"report_status": "CASE WHEN n % 100 < 22 THEN 'bounced' END",
	})
	d.insert(t, db, 1932, then, columns{
		"topic": "'webhook'", "tenant_id": "CASE n WHEN 1 THEN 'acme' ELSE 'globex' END",
		"attempts": "1", "failing_since": then, "last_error_category": "'network'",
		"due_at": fmt.Sprintf(d.ago, "-3600"),
	})
	d.updateStatistics(t, db)
}
