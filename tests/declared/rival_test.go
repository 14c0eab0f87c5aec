package declared

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// This file runs updates and deletes by condition while a second transaction, the rival, changes a
// row that the condition reads. Some conditions have subqueries, and the server rejects others.

type item struct {
	ID    int64  `gorm:"primaryKey;autoIncrement:false"`
	Code  string `gorm:"size:20"`
	Stock int    `gorm:"index"`
	Mark  int    // set by the update under test, and by nothing else
}

func (i *item) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "items", i.ID)
}

type sale struct {
	ID     int64 `gorm:"primaryKey;autoIncrement:false"`
	ItemID int64 `gorm:"index"`
	Note   string
}

// timing is when the rival runs.
type timing string

const (
	commitsFirst timing = "commits first"          // after the snapshot, if there is one
	holdsLocks   timing = "holds its locks"        // until the statement waits or has finished
	interrupts   timing = "runs between the steps" // of the plugin
	commitsLast  timing = "commits last"
)

// explanations are the timings without the plugin whose results are right for a timing with it. The
// plugin may wait for a lock that GORM's statement would pass, as if that had begun later.
var explanations = map[timing][]timing{
	commitsFirst: {commitsFirst},
	holdsLocks:   {holdsLocks, commitsFirst},
	interrupts:   {commitsFirst, commitsLast},
}

// contest is a statement and its rival.
type contest struct {
	items, sales string // the rows before
	condition    condition
	limit        int // if not 0
	deletes      bool
	isolation    sql.IsolationLevel // of a transaction that has read before; the default is none
	rival        string
	timing       timing
	step         int // how many statements precede a rival that interrupts
}

// newItem is the id of an item that a rival inserts.
const newItem = 9

func (d draw) contest() contest {
	c := contest{
		deletes: d.one(2), step: 1 + d.IntN(4), timing: pick(d, commitsFirst, holdsLocks, interrupts),
		isolation: pick(d, sql.LevelDefault, sql.LevelRepeatableRead, sql.LevelReadCommitted),
		condition: pick(d, d.onRow, d.onSales, d.onSales, d.rejected)(),
	}
	if d.one(5) {
		c.limit = 1 + d.IntN(3)
	}
	var items, sales []string
	for id := 1; id <= 5; id++ {
		items = append(items, fmt.Sprintf("(%d,'%s',%d,0)", id, pick(d, "a", "5", "5", "7"), d.IntN(4)))
	}
	for id := 1; id <= 3; id++ {
		sales = append(sales, fmt.Sprintf("(%d,%d,'%s')", id, 1+d.IntN(5), pick(d, "a", "5")))
	}
	c.items, c.sales = strings.Join(items, ","), strings.Join(sales, ",")
	c.rival = pick(d,
		fmt.Sprintf("INSERT INTO sales VALUES (4,%d,'5')", 1+d.IntN(5)),
		fmt.Sprintf("DELETE FROM sales WHERE id = %d", 1+d.IntN(3)),
		fmt.Sprintf("UPDATE sales SET item_id = %d WHERE id = %d", 1+d.IntN(5), 1+d.IntN(3)),
		fmt.Sprintf("INSERT INTO items VALUES (%d,'5',%d,0)", newItem, d.IntN(4)),
		fmt.Sprintf("UPDATE items SET stock = %d WHERE id = %d", d.IntN(4), 1+d.IntN(5)),
	)
	return c
}

// condition is the arguments of Where.
type condition struct {
	sql  string
	args []any

	either []string // if the clock or chance takes part, the conditions that sql may amount to
}

func where(sql string, args ...any) condition { return condition{sql: sql, args: args} }

// A condition on the clock names the time of its write, after which the first items expire in turn.
const (
	writeTime   = "{now}"
	expiryEvery = 40 * time.Millisecond
)

// onClock returns a condition of MySQL that loses a row between each lock and its write.
func (d draw) onClock() condition {
	const format = "id <= 4 AND %s OR id > 4 AND stock > ?"
	current := fmt.Sprint(writeTime, " + id * ", expiryEvery.Seconds(), " > UNIX_TIMESTAMP(NOW(6))")
	c := where(fmt.Sprintf(format, current), d.IntN(3))
	for expired := range 5 {
		c.either = append(c.either, fmt.Sprintf(format, fmt.Sprint("id > ", expired)))
	}
	return c
}

// onChance returns a condition of MySQL that selects one item by chance.
func (d draw) onChance() condition {
	c := pick(d, where("stock > ?", d.IntN(3)), where(unsold), where("id IN (SELECT item_id FROM sales)"))
	format := fmt.Sprint(c.sql, " AND (id <> ", 1+d.IntN(5), " OR %s)")
	c.sql = fmt.Sprintf(format, "RAND() < 0.5")
	c.either = []string{fmt.Sprintf(format, "TRUE"), fmt.Sprintf(format, "FALSE")}
	return c
}

// onRow returns a condition that reads only the item.
func (d draw) onRow() condition {
	n := d.IntN(4)
	return pick(d,
		where("stock = ?", n), where("stock + 0 > ?", n), where("id > ? OR stock = 0", n),
		where("LOWER(code) = ? AND stock <> ?", "5", n), where("ABS(stock) < ?", n),
		where("stock > ? AND CURRENT_TIMESTAMP > '2001-01-01'", n),
		where("stock > ?;", n), where("stock > ? -- a comment", n),
	)
}

// onSales returns a condition with a subquery.
func (d draw) onSales() condition {
	const sold = "(SELECT 1 FROM sales WHERE sales.item_id = items.id)"
	return pick(d,
		where("NOT EXISTS "+sold), where("EXISTS "+sold), where("stock = 0 OR NOT EXISTS "+sold),
		where("id IN (SELECT item_id FROM sales)"),
		where("id NOT IN (SELECT item_id FROM sales WHERE note = ?)", "5"),
		where("id = (SELECT MAX(item_id) FROM sales)"),
		where("stock >= (SELECT COUNT(*) FROM sales WHERE sales.item_id = items.id) + ?", d.IntN(3)),
	)
}

// rejected returns a condition that some server rejects, at least for some rows. MySQL and MariaDB
// accept most of them in a SELECT.
func (d draw) rejected() condition {
	return pick(d,
		where("code = 0"), where("code = 5"), where("code = 6"), where("id = ?", "1abc"),
		where("stock > ? AND code = 5", d.IntN(3)), where("6 / stock > 2"), where("DATE(code) IS NULL"),
		// No note matches. Some plans stop at a match, before the value that causes the error.
		where("id IN (SELECT item_id FROM sales WHERE note = 6)"),
		where("EXISTS (SELECT 1 FROM sales WHERE sales.item_id = items.id AND note = 0)"),
		where("id = (SELECT item_id FROM sales WHERE note = '5')"),
		where("stock = (SELECT MAX(stock) FROM items)"),
		where("stock > 0 ORDER BY id DESC LIMIT 2"), where("stok = 1"), where("stock = 1) OR (1 = 1"),
	)
}

// outcome is what a contest has led to.
type outcome struct {
	Err      string
	Affected int64
	Items    []item
	Sales    []sale
}

// TestRandomRivals compares random contests with and without the plugin.
func TestRandomRivals(t *testing.T) {
	eachPair(t, []any{&item{}, &sale{}}, func(p *pair) {
		seeds, conflicts := uint64(200), 0
		if testing.Short() {
			seeds = 30
		}
		ran := eachSeed(p.t, seeds, func(seed uint64) {
			d := draw{Rand: rand.New(rand.NewPCG(seed, 3))}
			c := d.contest()
			if p.declared.Name() == "mysql" && d.one(5) { // these take more steps
				c.condition, c.step = pick(d, d.onClock, d.onChance, d.onChance)(), 1+d.IntN(20)
			}
			p.apart(fmt.Sprint("seed ", seed), func(p *pair) {
				if !p.sameAgainstRival(c) {
					conflicts++
				}
			})
		})
		p.t.Log(conflicts, "conflicts")
		require.LessOrEqual(p.t, conflicts, ran/20, "too many contests were not compared")
	})
}

// conflict matches a deadlock, and MariaDB's refusal of a row that is newer than the snapshot. Both
// depend on the plan of a statement, and ask the application to retry.
var conflict = regexp.MustCompile(`Error (1213|1020)`)

// sameAgainstRival requires that a contest has a result that it has without the plugin, and a
// message for exactly the rows that were written. It reports false if a conflict with the rival has
// left no result to compare.
func (p *pair) sameAgainstRival(c contest) (compared bool) {
	name := fmt.Sprintf("%+v", c)
	got, declared := p.contend(p.declared, c)
	messages := rig.TypesOf(rig.Records(p.t, p.declared))
	rig.Exec(p.t, p.declared, "DELETE FROM outbox")
	if strings.HasPrefix(got.Err, rivalFailed) {
		require.Regexp(p.t, conflict, got.Err, name)
		return false
	}
	var want []string
	var plain []sent
	for _, c := range c.equivalents() {
		o, statements := p.contend(p.plain, c)
		if conflict.MatchString(o.Err) && o.Err != got.Err { // as if the application had retried
			retry := c
			retry.timing, retry.isolation = commitsFirst, sql.LevelDefault
			o, statements = p.contend(p.plain, retry)
		}
		want, plain = append(want, fmt.Sprint(o)), append(plain, statements...)
	}
	if compared = slices.Contains(want, fmt.Sprint(got)); !conflict.MatchString(got.Err) {
		require.Contains(p.t, want, fmt.Sprint(got), "the outcome of %s", name)
	}
	require.ElementsMatch(p.t, c.changes(got.Items), messages, "the messages of %s", name)
	if c.condition.either == nil { // otherwise only the lock has the condition
		requireWholeConditions(p.t, name, plain, declared)
	}
	return compared
}

// equivalents returns the contests without the plugin whose results are right for c with it.
func (c contest) equivalents() (all []contest) {
	conditions := c.condition.either
	if conditions == nil {
		conditions = []string{c.condition.sql}
	}
	for _, c.timing = range explanations[c.timing] {
		for _, c.condition.sql = range conditions {
			all = append(all, c)
		}
	}
	return all
}

// changes returns the messages that belong to the items after a contest.
func (c contest) changes(after []item) (types []string) {
	ids := []int64{1, 2, 3, 4, 5}
	if strings.HasPrefix(c.rival, "INSERT INTO items") {
		ids = append(ids, newItem)
	}
	for _, id := range ids {
		if at := slices.IndexFunc(after, func(i item) bool { return i.ID == id }); at < 0 {
			types = append(types, fmt.Sprint("delete items ", id))
		} else if after[at].Mark != 0 {
			types = append(types, fmt.Sprint("update items ", id))
		}
	}
	return types
}

const rivalFailed = "the rival: "

// contend runs a contest on one database.
func (p *pair) contend(db *gorm.DB, c contest) (o outcome, statements []sent) {
	other := p.unwatched[db]
	empty := "DELETE FROM "
	if db.Name() == "postgres" { // rows are then found in the same order
		empty = "TRUNCATE "
	}
	for table, rows := range map[string]string{"items": c.items, "sales": c.sales} {
		rig.Exec(p.t, other, empty+table)
		rig.Exec(p.t, other, "INSERT INTO "+table+" VALUES "+rows)
	}
	tx := db
	if c.isolation != sql.LevelDefault && db.Name() != "sqlite" { // where no rival could then write
		tx = rig.Begin(p.t, db, &sql.TxOptions{Isolation: c.isolation})
		rig.Count(p.t, tx, "sales")
	}
	var rivalErr error
	rival := func() { rivalErr = other.Exec(c.rival).Error }
	write := func(before func(int, sent)) {
		var result *gorm.DB
		statements = p.spies[db].watch(c.expiring(before), func() { result = c.write(tx) })
		if tx != db && result.Error == nil {
			result.Error = tx.Commit().Error
		} else if tx != db {
			tx.Rollback()
		}
		o.Err, o.Affected = text(result.Error), result.RowsAffected
	}
	switch c.timing {
	case commitsFirst:
		rival()
		write(nil)
	case holdsLocks:
		holder := rig.Begin(p.t, other)
		rig.Exec(p.t, holder, c.rival)
		written := p.start(other, func() { write(nil) })
		rivalErr = holder.Commit().Error
		<-written
	default:
		var ran <-chan struct{}
		write(func(n int, _ sent) {
			if c.timing == interrupts && n == c.step {
				ran = p.start(other, rival)
			}
		})
		if ran == nil {
			rival()
		} else {
			<-ran
		}
	}
	if rivalErr != nil {
		o.Err = fmt.Sprint(rivalFailed, rivalErr)
	}
	require.NoError(p.t, other.Order("id").Find(&o.Items).Error)
	require.NoError(p.t, other.Order("id").Find(&o.Sales).Error)
	return o, statements
}

// expiring extends a function of spy.watch, so that an item expires before each write.
func (c contest) expiring(before func(int, sent)) func(int, sent) {
	return func(n int, next sent) {
		if before != nil {
			before(n, next)
		}
		if strings.Contains(c.condition.sql, writeTime) && writes.MatchString(next.sql) {
			rig.Pass(expiryEvery)
		}
	}
}

func (c contest) write(tx *gorm.DB) *gorm.DB {
	now := fmt.Sprintf("%f", float64(time.Now().UnixMicro())/1e6)
	tx = tx.Where(strings.ReplaceAll(c.condition.sql, writeTime, now), c.condition.args...)
	if c.limit > 0 {
		tx = tx.Order("id DESC").Limit(c.limit)
	}
	if c.deletes {
		return tx.Delete(&item{})
	}
	return tx.Model(&item{}).Update("mark", 1)
}

// start runs a function in the background, and returns when it has finished or waits for a lock.
func (p *pair) start(db *gorm.DB, run func()) <-chan struct{} {
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		run()
	}()
	for {
		select {
		case <-finished:
			return finished
		case <-time.After(2 * time.Millisecond):
			if p.waits(db) {
				return finished
			}
		}
	}
}

// waits reports whether a session of the database waits for a lock.
func (p *pair) waits(db *gorm.DB) bool {
	switch db.Name() {
	case "postgres":
		return rig.Scalar[bool](p.t, db, `SELECT EXISTS (SELECT FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock')`)
	case "mysql": // of the whole server, on which no other test runs now
		var name string
		var waits int
		const status = "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'"
		require.NoError(p.t, db.Raw(status).Row().Scan(&name, &waits))
		return waits > 0
	}
	return true // SQLite has one writer at a time, so the result is that of some order
}
