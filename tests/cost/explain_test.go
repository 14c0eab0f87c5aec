package cost

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// jitAboveCost is the default estimate above which PostgreSQL compiles a statement. That takes
// tens of milliseconds at every call.
const jitAboveCost = 100_000

// plan is the output of EXPLAIN for a statement that has run, preceded by the statement.
type plan string

var totalCost = regexp.MustCompile(`\(cost=[\d.]+\.\.([\d.]+) `)

// estimate returns the total cost of the plan's top node.
func (p plan) estimate() float64 {
	cost, _ := strconv.ParseFloat(totalCost.FindStringSubmatch(string(p))[1], 64)
	return cost
}

func (p plan) compiled() bool { return p.estimate() > jitAboveCost }

func (p plan) parallel() bool { return strings.Contains(string(p), "Workers Planned") }

// planLog collects the plans of the statements that a connection runs.
type planLog struct {
	mu    sync.Mutex
	plans map[plan]bool
}

// attach lets the server choose parallel plans, and makes it send every plan as a notice.
func (l *planLog) attach(config *pgx.ConnConfig) {
	delete(config.RuntimeParams, "max_parallel_workers_per_gather")
	config.RuntimeParams["session_preload_libraries"] = "auto_explain"
	config.RuntimeParams["auto_explain.log_min_duration"] = "0"
	config.RuntimeParams["auto_explain.log_level"] = "notice"
	l.plans = map[plan]bool{}
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if _, text, ok := strings.Cut(n.Message, "Query Text:"); ok {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.plans[plan(text)] = true
		}
	}
}

// take returns the different plans since the last call, or none for a nil log.
func (l *planLog) take() []plan {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	defer clear(l.plans)
	return slices.Sorted(maps.Keys(l.plans))
}

// checkPlans checks that a call has succeeded and read at most so many rows, and that none of its
// statements is compiled or parallel.
func checkPlans(t *testing.T, got result, rows int) {
	require.NoError(t, got.err)
	require.NotEmpty(t, got.plans, "the server has sent no plans")
	var highest float64
	for _, p := range got.plans {
		require.False(t, p.compiled(), "this statement would be compiled: %s", p)
		require.False(t, p.parallel(), "this statement is parallel: %s", p)
		highest = max(highest, p.estimate())
	}
	t.Logf("%d rows, and estimates up to %.0f", got.rows, highest)
	require.LessOrEqual(t, got.rows, rows, "the plans: %s", got.plans[:min(len(got.plans), 8)])
}

func TestCompiledAndParallelStatementsAreNoticed(t *testing.T) {
	d := &database{engine: postgresEngine, dsn: postgresEngine.start(t)(t), plans: &planLog{}}
	db := d.connect(t, outbox.Plugin{}, nil)
	planOf := func(statement string) plan {
		d.plans.take()
		rig.Exec(t, db, statement)
		plans := d.plans.take()
		require.Len(t, plans, 1)
		return plans[0]
	}
	const oneRow = "generate_series(1, (SELECT 1))"
	require.False(t, planOf("SELECT count(*) FROM "+oneRow).compiled())
	require.True(t, planOf("SELECT count(*) FROM "+oneRow+" a, "+oneRow+" b, "+oneRow+" c").compiled())

	require.False(t, planOf("SELECT max(type) FROM outbox").parallel())
	rig.Exec(t, db, "SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0; "+
		"SET min_parallel_table_scan_size = 0")
	d.insert(t, db, 1000, "now()", plain)
	require.True(t, planOf("SELECT min(type) FROM outbox").parallel())
}
