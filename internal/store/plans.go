package store

import (
	"context"
	"sync/atomic"

	"gorm.io/gorm"
)

// PostgreSQL keeps the plan of a prepared statement until the table is analysed or vacuumed, which
// can take minutes. The best plan for a small table reads all of it. Kept for a burst of messages,
// that plan makes a drain forty times slower. Drivers know a prepared statement by its text, so the
// statements of a worker end with a comment that changes when the table grows.

// smallTable is the work of the row with which a poll reports a small table.
const smallTable = -1

// era counts the changes of a table from large to small and back. It is odd while the table is
// small.
type era uint32

func (e era) small() bool { return e%2 == 1 }

// comment alternates between two texts for a large table. A worker notices late that the table has
// shrunk, and by then its text has the plan for a small one. The next shrinking discards that plan.
func (e era) comment() string {
	return [...]string{"", " /* small table */", " /* grown table */", " /* small table */"}[e%4]
}

// plans is the present era of a table. It only changes on PostgreSQL.
type plans struct{ current atomic.Uint32 }

func (p *plans) era() era { return era(p.current.Load()) }

// saw notes the size of the table, unless the era has changed since the query began.
func (p *plans) saw(during era, small bool) {
	if small != during.small() {
		p.current.CompareAndSwap(uint32(during), uint32(during+1))
	}
}

type eraKey struct{}

// session returns the handle for statements of a worker.
func (q *Queue) session(ctx context.Context) *gorm.DB {
	return Session(context.WithValue(ctx, eraKey{}, q.plans.era()), q.db)
}

// planComment returns the end of the queries on db. It is empty unless db is from session.
func planComment(db *gorm.DB) string {
	e, _ := db.Statement.Context.Value(eraKey{}).(era)
	return e.comment()
}

// burst is the size of a claim that suggests that a small table has grown.
const burst = 100

// checkGrowth reads the size of a small table after a claim of many records, because a worker with
// a backlog does not poll. The claim holds even if that fails.
func (q *Queue) checkGrowth(ctx context.Context, claimed int) {
	if claimed >= burst && q.plans.era().small() {
		_, _, _ = q.TopicsWithWork(ctx, nil)
	}
}
