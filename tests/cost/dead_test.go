package cost

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A disabled endpoint leaves a table in which most records are dead. Statistics walk over those in
// parts, and each part must read only its own records.
func TestStatisticsAreLinearIfMostRecordsAreDead(t *testing.T) {
	rig.Long(t, "a large table")
	const records, failed = 100_000, 10_000
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			d := &database{engine: e, dsn: e.start(t)(t)}
			db := d.connect(t, outbox.Plugin{}, nil)
			then := fmt.Sprintf(d.ago, fmt.Sprint(2*records, " - n"))
			kind := func(ifFailed, ifSuppressed string) string {
				return fmt.Sprintf("CASE n %% %d WHEN 0 THEN %s ELSE %s END", records/failed, ifFailed, ifSuppressed)
			}
			d.insert(t, db, records, then, columns{
				"status": kind("'failed'", "'rejected'"), "attempts": "1", "dead_at": then,
				"last_error_category": kind("'network'", "'suppressed'"), "ordering_key": "concat('order:', n)",
			})
			d.updateStatistics(t, db)
			w := &world{t: t, db: db, slow: &slowness{rowsRead: d.rowsRead}}

			for name, count := range countsOfFailed {
				before := w.rowsRead()
				require.EqualValues(t, failed, count(t, db), name)
				require.Less(t, w.rowsRead()-before, 3*records, name) // once to find a part, once to count
			}
		})
	}
}

// countsOfFailed are the calls that walk over the index of failed records.
var countsOfFailed = map[string]func(t *testing.T, db *gorm.DB) int64{
	"Backlog": func(t *testing.T, db *gorm.DB) int64 {
		topics, err := outbox.Backlog(db)
		require.NoError(t, err)
		return topics[0].Failed
	},
	"Failures": func(t *testing.T, db *gorm.DB) int64 {
		groups, err := outbox.Failures(db, outbox.Filter{All: true})
		require.NoError(t, err)
		return groups[0].Count
	},
}
