package cost

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// entry is a call with the cost that it may have.
type entry struct {
	// name is a function or a route, optionally followed by a colon and what is special about the
	// call.
	name string
	cost cost
	call func(w *world) error
}

// cost says how many more rows a call may read in the large database than in the small one.
type cost struct {
	rows int
	scan bool // there is no limit, and the documentation must say so
	slow bool // rows is instead what the call may read in all from a slow database
}

// noise allows for binary searches, and for plans that differ between the databases.
const noise = 150

// bounded is the cost of a call that reads as much in both databases.
var bounded = cost{rows: noise}

// upTo is the cost of a call that is bounded by a limit which the small database does not reach.
func upTo(rows int) cost { return cost{rows: rows + noise} }

// capped is the cost of a call that is bounded by a limit which neither database reaches. Until
// then, it reads what a scan would.
func capped(records int) cost { return cost{rows: scans(records).rows} }

// within is the cost of a call that is bounded by time.
func within(d time.Duration) cost { return cost{rows: int(d / rowTime), slow: true} }

// scans is the cost of a call that reads all records of some kinds, up to three times: in an index,
// in the table and to change them. records is their number in the small database.
func scans(records int) cost { return cost{rows: 3 * (factor - 1) * records, scan: true} }

// wholeTable is the cost of a call that must read every record, which also tests the counts.
var wholeTable = scans(table + unsent)

// What a scan can cover.
const (
	backlog = scheduled + reminders + paused
	unsent  = replaced + dead
	table   = sent + unsent + backlog
)

// layout is a state of both databases, with the calls that are measured in it.
type layout struct {
	name    string
	plugin  outbox.Plugin
	prepare func(d *database, t *testing.T, db *gorm.DB) // continues from the previous layout
	entries []entry
}

var layouts = []layout{
	{"functions", outbox.Plugin{}, (*database).fill, functions},
	{"pages", outbox.Plugin{}, nil, pages},
	{"with an Instrument", outbox.Plugin{Instrument: counter{}}, nil, countedReports},
	{"reports", outbox.Plugin{}, nil, latestReports},
	{"keeping sent records", outbox.Plugin{}, nil, singleOutcome},
	{"with DeleteSent", outbox.Plugin{DeleteSent: true}, nil, singleOutcome},
	{"with the index of message IDs", outbox.Plugin{}, addMessageIndex, byMessageID},
	{"with Fair", outbox.Plugin{Fair: true}, addFairIndex, fair},
	{"with suppressed records that have ordering keys", outbox.Plugin{Fair: true}, addSuppressed, besideSuppressed},
	{"with Fair, and only paused records", outbox.Plugin{Fair: true}, keepOnlyPaused, fairDelivery},
	{"with only old replaced records", outbox.Plugin{}, keepOnlyOld, []entry{
		{"/{$}", inTime, get("/")}, {"/failures", bounded, get("/failures")},
	}},
}

func addMessageIndex(_ *database, t *testing.T, db *gorm.DB) {
	rig.Exec(t, db, "CREATE INDEX outbox_message ON outbox (message_id)")
}

func addFairIndex(_ *database, t *testing.T, db *gorm.DB) {
	require.NoError(t, db.Migrator().DropIndex(&outbox.Record{}, "outbox_message"))
	steps, err := outbox.MigrationPlan(db)
	require.NoError(t, err)
	for _, step := range steps {
		for statement := range strings.SplitSeq(step, ";\n") {
			if strings.TrimSpace(statement) != "" {
				rig.Exec(t, db, statement)
			}
		}
	}
}

func keepOnlyPaused(d *database, t *testing.T, db *gorm.DB) {
	rig.Exec(t, db, "TRUNCATE TABLE outbox")
	d.addPaused(t, db, 4*paused)
}

func keepOnlyOld(d *database, t *testing.T, db *gorm.DB) {
	rig.Exec(t, db, "TRUNCATE TABLE outbox")
	then := fmt.Sprintf(d.ago, "60 * 86400")
	d.insert(t, db, 2*dead*d.scale, then, columns{
		"status": "'rejected'", "last_error_category": "'suppressed'", "dead_at": then,
		"blocks_key": "false",
	})
	d.updateStatistics(t, db)
}

// addSuppressed adds records that stay in the indexes of failures, because they have ordering keys.
func addSuppressed(d *database, t *testing.T, db *gorm.DB) {
	then := fmt.Sprintf(d.ago, "600")
	d.insert(t, db, suppressed*d.scale, then, columns{
		"status": "'rejected'", "last_error_category": "'suppressed'", "dead_at": then,
		"topic": "'" + stock.Topic + "'", "type": "'" + stock.Type + "'", "ordering_key": "concat('item:', n)",
	})
	d.updateStatistics(t, db)
}

const suppressed = dead

var stock = outbox.Message{Topic: "stock", Type: "level", TenantID: "tenant-1", OrderingKey: "item:1", Replace: true}

// Statistics read those records, but count none of them. Calls for one key read only its own.
var besideSuppressed = []entry{
	{"Stats", scans(backlog + dead + suppressed), func(w *world) error { return noFailures(outbox.Stats(w.db)) }},
	{"Backlog", scans(backlog + dead + suppressed), func(w *world) error { return noFailures(outbox.Backlog(w.db)) }},
	{"Failures", scans(dead + suppressed), func(w *world) error {
		groups, err := outbox.Failures(w.db, outbox.Filter{Topic: stock.Topic, Many: true})
		return yes(len(groups) == 0, err)
	}},
	{"Enqueue: Replace", bounded, enqueue(stock)},
	{"Cancel: by topic and ordering key", bounded, inTx(func(_ *world, tx *gorm.DB) error {
		return one(outbox.Cancel(tx, outbox.Filter{Topic: stock.Topic, OrderingKey: stock.OrderingKey}))
	})},
}

// noFailures fails if the suppressed records count as failures of their topic.
func noFailures(topics []outbox.TopicStats, err error) error {
	for _, topic := range topics {
		if topic.Topic == stock.Topic && (topic.Rejected > 0 || topic.Rejecting) {
			return fmt.Errorf("suppressed messages count as failures: %+v", topic)
		}
	}
	return err
}

func TestCostDoesNotGrowWithTheOutbox(t *testing.T) {
	rig.Long(t, "large tables")
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			create := e.start(t)
			small := &database{engine: e, dsn: create(t), scale: 1}
			large := &database{engine: e, dsn: create(t), scale: factor}
			small.connect(t, outbox.Plugin{}, nil) // it creates the tables
			large.connect(t, outbox.Plugin{}, nil)
			for _, l := range layouts {
				inSmall, inLarge := small.measure(t, l), large.measure(t, l)
				for i, entry := range l.entries {
					t.Run(l.name+"/"+entry.name, func(t *testing.T) {
						entry.cost.check(t, inSmall[i], inLarge[i])
					})
				}
			}
		})
	}
}

// result is what a call has read.
type result struct {
	rows  int
	err   error
	plans []plan // only if the database has a planLog
}

func (c cost) check(t *testing.T, small, large result) {
	t.Logf("%d and %d rows", small.rows, large.rows)
	require.NoError(t, small.err, "in the small database")
	require.NoError(t, large.err, "in the large database")
	if c.slow {
		require.LessOrEqual(t, large.rows, c.rows, "it takes too long in a slow database")
		return
	}
	growth := large.rows - small.rows
	if c == wholeTable {
		require.Greater(t, growth, (factor-2)*table, "the counts are wrong, or it is no scan any more")
	}
	require.LessOrEqual(t, growth, c.rows, "it grows more than its entry declares")
}

// measure runs the calls of a layout in virtual time.
func (d *database) measure(t *testing.T, l layout) (results []result) {
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		l.plugin.SkipMigrate = true
		db := d.connect(t, l.plugin, nil)
		if l.prepare != nil {
			l.prepare(d, t, db)
		}
		w := &world{t: t, db: db, targets: d.targets, slow: &slowness{rowsRead: d.rowsRead}, plans: d.plans}
		slow := sync.OnceValue(func() *gorm.DB { return d.connect(t, l.plugin, w.slow) })
		for _, e := range l.entries {
			if w.db = db; e.cost.slow {
				w.db = slow()
			}
			results = append(results, w.measure(e))
		}
	})
	return results
}

func (w *world) measure(e entry) result {
	before := w.rowsRead()
	if e.cost.slow {
		w.slow.start(before)
		err := e.call(w)
		w.slow.stop()
		return result{rows: int(w.slow.read.Load()), err: err}
	}
	w.plans.take()
	err := e.call(w)
	plans := w.plans.take()
	return result{w.rowsRead() - before, err, plans}
}

func (w *world) rowsRead() int {
	if w.db.Name() == sqliteEngine.name {
		return rowsPerPage * pagesRead(w.t, w.db)
	}
	return rig.Scalar[int](w.t, w.db, w.slow.rowsRead)
}
