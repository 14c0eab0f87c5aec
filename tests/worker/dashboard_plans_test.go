package worker

import (
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// queryBuffers is how many buffers a query of the dashboard may read: about a sixth of the table.
const queryBuffers = 2_500

// requireCheapDashboard adds 100,000 dead records to 500,000 others. No query of the dashboard
// then reads much of the table.
func requireCheapDashboard(t *testing.T, r *rig.Rig, db *gorm.DB, statements *rig.StatementLog) {
	r.Exec(`INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts, max_attempts, due_at,
			dead_at, created_at, updated_at, last_error_category, last_error_code)
		SELECT 'tenant-' || n % 10, 'outage', 'type-' || n % 3, 'someone@example.test', '{"order": 7}', gen_random_uuid(),
			CASE n % 2 WHEN 0 THEN 'failed' ELSE 'rejected' END, 8, 8, at, at, at, at, 'network', 'code-' || n % 100
		FROM (SELECT n, now() - interval '2 hours' + n * interval '50 milliseconds' AS at FROM generate_series(1, 100000) AS n) AS dead`)
	r.Exec("VACUUM (ANALYZE) outbox")
	dead := []outbox.Status{outbox.StatusFailed, outbox.StatusRejected}
	cause := outbox.Filter{Topic: "outage", Type: "type-1", Category: "network", Code: "code-7", EndedTo: time.Now(), Many: true}
	list := func(f outbox.Filter) func() (int64, error) {
		return func() (int64, error) {
			f.Many = true
			page, err := outbox.List(db, outbox.ListOptions{Filter: f})
			return int64(len(page)), err
		}
	}
	var id int64
	for _, tt := range []struct {
		name string
		call func() (int64, error)
		want int64
	}{
		{"overview", func() (int64, error) {
			stats, err := outbox.StatsUpTo(db, 10_000)
			return int64(len(stats)), err
		}, 3},
		{"causes", causes(db, outbox.Failures, outbox.Filter{All: true, Limit: 10_000}), 300},
		{"causes of a topic", causes(db, outbox.Failures, outbox.Filter{Topic: "rare"}), 1},
		{"causes of retries", causes(db, outbox.Failing, outbox.Filter{All: true}), 0},
		{"messages", func() (int64, error) {
			page, err := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}})
			id = page[0].ID
			return int64(len(page)), err
		}, 50},
		{"latest messages of a topic", func() (int64, error) {
			return list(outbox.Filter{Topic: "none", IDFrom: id - 25_000})()
		}, 0},
		{"dead messages", list(outbox.Filter{Statuses: dead}), 50},
		{"messages of a cause", list(outbox.Filter{Statuses: dead, Code: "code-7"}), 50},
		{"a message", func() (int64, error) {
			r, err := outbox.Get(db, id, outbox.GetOptions{})
			return r.ID, err
		}, -1},
		{"explanation", func() (int64, error) {
			_, err := outbox.Explain(db, id)
			return 0, err
		}, 0},
		{"redrive preview", func() (int64, error) {
			return outbox.Redrive(db, outbox.RedriveOptions{Filter: cause, DryRun: true})
		}, 334},
		{"redrive", func() (int64, error) {
			return outbox.Redrive(db, outbox.RedriveOptions{Filter: cause})
		}, 334},
		{"cancel preview", func() (int64, error) {
			return outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{Topic: "outage", Many: true}, DryRun: true})
		}, 334},
		{"cancel", func() (int64, error) {
			return outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{Topic: "outage", Many: true}})
		}, 334},
		{"purge preview", func() (int64, error) {
			f := outbox.Filter{Statuses: dead, Topic: "outage", Code: "code-8", Many: true}
			return outbox.Purge(db, outbox.PurgeOptions{Before: time.Now(), Filter: f, DryRun: true})
		}, 1000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			statements.Take()
			n, err := tt.call()
			require.NoError(t, err)
			if tt.want >= 0 {
				require.Equal(t, tt.want, n)
			}
			requireCheap(t, r, statements)
		})
	}
}

// causes counts the groups that Failures or Failing returns.
func causes(
	db *gorm.DB, of func(*gorm.DB, outbox.Filter) ([]outbox.FailureGroup, error), f outbox.Filter,
) func() (int64, error) {
	return func() (int64, error) {
		groups, err := of(db, f)
		return int64(len(groups)), err
	}
}

// requireCheap runs the statements of a log again. Of statements that were sent several times with
// other parameters, it runs two.
func requireCheap(t *testing.T, r *rig.Rig, statements *rig.StatementLog) {
	t.Helper()
	seen := map[string]int{}
	for _, s := range statements.Take() {
		if seen[s.SQL]++; seen[s.SQL] > 2 || !strings.Contains(s.SQL, `"outbox"`) {
			continue
		}
		p := fromLog(s).explain(r, "auto")
		require.False(t, p.scans("outbox"), "reads the whole table: %s", s.SQL)
		t.Log(p.Hit+p.Read, strings.Join(strings.Fields(s.SQL), " ")[:60])
		require.Less(t, p.Hit+p.Read, queryBuffers, s.SQL)
	}
	require.NotEmpty(t, seen)
}

// scans reports whether the plan reads a whole table.
func (p *plan) scans(table string) bool {
	if p.Type == "Seq Scan" && p.Table == table {
		return true
	}
	for i := range p.Plans {
		if p.Plans[i].scans(table) {
			return true
		}
	}
	return false
}
