package cost

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestRepeatedErasuresKeepUsingTheIndexOfHeaders(t *testing.T) {
	rig.Long(t, "a large table")
	const records, people, each = 200_000, 2 * customPlans, 5
	d := &database{engine: postgresEngine, dsn: postgresEngine.start(t)(t)}
	db := d.connect(t, outbox.Plugin{}, nil)
	about := func(subject string) columns {
		return columns{
			"id": fmt.Sprint("n + ", d.records), "tenant_id": "'acme'", "status": "'sent'", "sent_at": "now()",
			"headers": "jsonb_build_object('subject', " + subject + ")",
		}
	}
	d.insert(t, db, records, "now()", about("concat('other-', n / 5)"))
	rig.Exec(t, db, "CREATE INDEX outbox_headers ON outbox USING gin (headers jsonb_path_ops)")
	d.updateStatistics(t, db)
	// These come later, because the planner takes a value for a common one if ANALYZE has drawn it.
	d.insert(t, db, people*each, "now()", about(fmt.Sprint("concat('person-', n % ", people, ")")))

	w := &world{t: t, db: db, slow: &slowness{rowsRead: d.rowsRead}}
	for n := range people {
		f := outbox.Filter{Header: outbox.Header{Name: "subject", Value: fmt.Sprint("person-", n)}}
		before := w.rowsRead()
		redacted, err := outbox.Redact(db, outbox.CancelOptions{Filter: f})

		require.NoError(t, err)
		require.EqualValues(t, each, redacted)
		require.Less(t, w.rowsRead()-before, 1000, "call %d", n+1)
	}
}

// A parallel plan evaluates its subqueries before it starts the workers. The rows of the one that
// rules out a generic plan would not fit into memory, so temp_file_limit shows whether it runs.
func TestAnErasureByHeaderRunsNoSubqueryInAParallelPlan(t *testing.T) {
	const records = 5000
	d := &database{engine: postgresEngine, dsn: postgresEngine.start(t)(t)}
	db := d.connect(t, outbox.Plugin{}, nil)
	d.insert(t, db, records, "now()", columns{
		"id": "n", "status": "'sent'", "sent_at": "now()",
		"headers": "jsonb_build_object('subject', concat('person-', n % 1000))",
	})
	d.updateStatistics(t, db)
	for _, setting := range []string{
		"plan_cache_mode = force_generic_plan", "max_parallel_workers_per_gather = 2",
		"parallel_setup_cost = 0", "parallel_tuple_cost = 0", "min_parallel_table_scan_size = 0",
		"min_parallel_index_scan_size = 0", "temp_file_limit = 0",
	} {
		rig.Exec(t, db, "SET "+setting) // the pool has one connection
	}

	f := outbox.Filter{Header: outbox.Header{Name: "subject", Value: "person-7"}}
	redacted, err := outbox.Redact(db, outbox.CancelOptions{Filter: f})

	require.NoError(t, err)
	require.EqualValues(t, records/1000, redacted)
}
