package cost

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// analyzed says when the planner's statistics were last updated.
type analyzed string

const (
	justNow      analyzed = "just analyzed"
	never        analyzed = "never analyzed"
	whileDrained analyzed = "analyzed while drained"
	withOthers   analyzed = "analyzed with another topic"
)

var staleStates = []analyzed{never, whileDrained, withOthers}

// The engines with partial indexes.
var (
	onPostgres = []engine{postgresEngine, repeatedPostgres}
	onBoth     = []engine{postgresEngine, repeatedPostgres, sqliteEngine}
)

// The numbers of records from before those of a test.
const (
	earlier = 3000 // sent
	others  = 200  // scheduled in another topic
)

// long returns an expression for a long string with a value. The planner prefers the index
// with fewer levels, and with such keys a few thousand records add a level.
func long(value string) string { return "concat(" + value + ", '" + strings.Repeat("x", 125) + "')" }

// addPast gives a new database its earlier records, and its statistics if they are to be stale.
func (d *database) addPast(t *testing.T, db *gorm.DB, when analyzed, deleteSent bool) {
	d.stale = true
	d.updateStatistics(t, db)
	then := fmt.Sprintf(d.ago, "22 * 86400")
	past := columns{
		"type":         "'earlier'",
		"topic":        fmt.Sprintf("CASE WHEN n %% 3 = 0 THEN '%s' ELSE '%s' END", reminder, email),
		"ordering_key": "CASE WHEN n % 2 = 0 THEN concat('earlier:', n) END",
	}
	if when == withOthers {
		past["topic"], past["idempotency_key"] = "'other'", "NULL"
	}
	if when != never {
		// An index seems emptiest if it has pages, so the records pass through all of them.
		d.insert(t, db, earlier, then, past)
		rig.Exec(t, db, "UPDATE outbox SET failing_since = due_at WHERE id % 700 = 0")
		rig.Exec(t, db, "UPDATE outbox SET dead_at = due_at, failing_since = NULL WHERE id % 700 = 0")
		drain := "UPDATE outbox SET status = 'sent', sent_at = due_at, dead_at = NULL"
		if deleteSent {
			rig.Exec(t, db, d.analyze)
			drain = "DELETE FROM outbox"
		}
		rig.Exec(t, db, drain)
		if when == whileDrained && db.Name() == "postgres" { // as if the table were too busy to shrink
			rig.Exec(t, db, "ALTER TABLE outbox SET (vacuum_truncate = false)")
		}
		rig.Exec(t, db, d.vacuum)
		rig.Exec(t, db, d.analyze)
	}
	d.records = earlier
	past["topic"], past["due_at"] = "'other'", fmt.Sprintf(d.ago, "-86400")
	d.insert(t, db, others, then, past)
	if when == withOthers {
		rig.Exec(t, db, d.analyze)
	}
	d.stale = when != justNow
	flushCounts(t, db)
}

// flushCounts makes a connection report the rows that it has read. An idle one does so ten seconds
// later, and they would count for whichever call is running on another connection by then.
func flushCounts(t *testing.T, db *gorm.DB) {
	if db.Name() == "postgres" {
		rig.Exec(t, db, "SELECT pg_stat_force_next_flush()")
	}
}

// compareWithFresh checks that the calls of a layout read little more with stale statistics than
// with fresh ones.
func compareWithFresh(t *testing.T, e engine, l layout, states ...analyzed) {
	create := e.start(t)
	measure := func(t *testing.T, when analyzed) []result {
		d := &database{engine: e, dsn: create(t), scale: factor}
		d.addPast(t, d.connect(t, l.plugin, nil), when, l.plugin.DeleteSent)
		return d.measure(t, l)
	}
	fresh := measure(t, justNow)
	for _, when := range states {
		t.Run(string(when), func(t *testing.T) {
			stale := measure(t, when)
			for i, entry := range l.entries {
				t.Run(entry.name, func(t *testing.T) {
					checkNear(t, fresh[i], stale[i], extraPass[entry.name])
				})
			}
		})
	}
}

// extraPass has the calls that may read the table once more, as their documentation says.
var extraPass = map[string]int{
	"List: sent":                        factor * table,
	"Redact: blocking, by ordering key": burst * rowsPerPage, // SQLite fetches a page for each
}

// checkNear checks that a call has read little more than it does in the best conditions.
func checkNear(t *testing.T, best, got result, extra int) {
	t.Logf("%d rows, and %d at best", got.rows, best.rows)
	require.NoError(t, best.err, "in the best conditions")
	require.NoError(t, got.err)
	require.LessOrEqual(t, got.rows, 3*best.rows+noise+others+extra)
}

// compareAll compares layouts in every state of the statistics, one at a time. A transaction in
// another database would keep old index entries alive, and these count as rows.
func compareAll(t *testing.T, on []engine, layouts []layout) {
	for _, e := range on {
		t.Run(e.name, func(t *testing.T) {
			for _, l := range layouts {
				t.Run(l.name, func(t *testing.T) { compareWithFresh(t, e, l, staleStates...) })
			}
		})
	}
}
