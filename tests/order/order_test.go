package order

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// TestOrder delivers messages of hot and cold keys by several processes that are killed and replaced,
// while transports fail, transactions commit late, and messages are cancelled and redriven. It is as
// long as ORDER_MESSAGES makes it, and has ORDER_WORKERS processes.
func TestOrder(t *testing.T) {
	t.Run("postgres", func(t *testing.T) { testOrder(t, rig.New(t), 2000, "statement_timestamp()") })
	t.Run("mariadb", func(t *testing.T) { testOrder(t, rig.NewMariaDB(t), 2000, "UTC_TIMESTAMP(6)") })
}

func testOrder(t *testing.T, r *rig.Rig, messages int, now string) {
	messages, workers := number(t, "ORDER_MESSAGES", messages), number(t, "ORDER_WORKERS", 4)
	run := &orderRun{Rig: r, now: now, messages: messages, late: map[int64]bool{}}
	var err error
	run.journal, err = os.OpenFile(filepath.Join(t.TempDir(), "journal"), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	require.NoError(t, err)
	defer run.journal.Close()

	processes := make([]*process, workers)
	for i := range processes {
		processes[i] = run.start(fmt.Sprint("worker-", i))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var disturbing sync.WaitGroup
	disturbing.Go(func() { run.replaceWorkers(ctx, processes) })
	disturbing.Go(func() { run.manage(ctx) })
	disturbing.Go(func() { run.watchLeases(ctx) })
	run.produce()
	cancel()
	disturbing.Wait()
	rig.AwaitZero(t, "the deliveries", func() int { return run.Count(unfinished) })
	for _, p := range processes {
		run.stop(p)
	}
	run.judge()
}

func number(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, name)
	return n
}

// orderRun is a run under way.
type orderRun struct {
	*rig.Rig
	now      string // the database's time, as an expression
	messages int
	journal  *os.File
	killed   int
	redriven int64

	mu   sync.Mutex
	late map[int64]bool // messages that were committed late
}

// unfinished selects messages that have not ended. It names the topic for the index of MySQL.
const unfinished = "topic = '" + rig.Orders + "' AND sent_at IS NULL AND dead_at IS NULL"

const (
	producers = 4
	perBlock  = 50

	// maxAttempts is so high that no message is closed because the workers that claimed it were
	// killed. The journal would not show its end.
	maxAttempts = 100
)

// produce commits the messages. Each key has one producer, which commits one transaction after
// another, and one that disturbs its order.
func (run *orderRun) produce() {
	var producing sync.WaitGroup
	for n := range producers {
		producing.Go(func() {
			for range run.messages / producers / perBlock {
				run.block(n)
			}
		})
	}
	producing.Wait()
}

// key draws a key of a producer: one message in three has one of a few.
func key(producer int) string {
	if rand.N(3) == 0 {
		return fmt.Sprintf("hot-%d-%d", producer, rand.N(3))
	}
	return fmt.Sprintf("cold-%d-%d", producer, rand.N(500))
}

// block commits messages of a producer. A transaction that began before it is committed after it.
func (run *orderRun) block(producer int) {
	var late outbox.Receipt
	tx := run.DB.Begin()
	require.NoError(run, tx.Error)
	late, err := outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders, OrderingKey: key(producer), MaxAttempts: maxAttempts})
	require.NoError(run, err)
	run.mu.Lock()
	run.late[late.ID] = true
	run.mu.Unlock()
	messages := make([]outbox.Message, perBlock-1)
	for i := range messages {
		messages[i] = outbox.Message{Topic: rig.Orders, OrderingKey: key(producer), MaxAttempts: maxAttempts}
	}
	rig.Enqueue(run, run.DB, messages...)
	if rand.N(2) == 0 {
		rig.Pass(rand.N(20 * time.Millisecond))
	}
	require.NoError(run, tx.Commit().Error)
}

// replaceWorkers kills one process after another, and starts others in their places.
func (run *orderRun) replaceWorkers(ctx context.Context, processes []*process) {
	for ctx.Err() == nil {
		rig.Pass(500 * time.Millisecond)
		i := run.killed % len(processes)
		run.kill(processes[i])
		run.killed++
		processes[i] = run.start(fmt.Sprintf("worker-%d-%d", i, run.killed))
	}
}

// manage redrives what is dead and cancels some of what waits. It goes on until it has redriven some.
func (run *orderRun) manage(ctx context.Context) {
	for ctx.Err() == nil || run.redriven == 0 && run.Count(unfinished) > 0 {
		rig.Pass(50 * time.Millisecond)
		n, err := outbox.Redrive(run.DB, outbox.RedriveOptions{Filter: outbox.Filter{All: true, Limit: 5}})
		require.NoError(run, err)
		run.redriven += n
		require.NoError(run, run.DB.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, outbox.Filter{Topic: rig.Orders, Limit: 1, Many: true})
			return err
		}))
	}
}

// watchLeases looks for a key with two live leases.
func (run *orderRun) watchLeases(ctx context.Context) {
	for ctx.Err() == nil {
		rig.Pass(20 * time.Millisecond)
		var keys []string
		require.NoError(run, run.DB.Raw(`SELECT ordering_key FROM outbox
			WHERE `+unfinished+` AND leased_until > `+run.now+`
			GROUP BY ordering_key HAVING count(DISTINCT lease_token) > 1`).Scan(&keys).Error)
		require.Empty(run, keys, "keys with two live leases")
	}
}

// judge holds the journal against the promises.
func (run *orderRun) judge() {
	c := newChecker()
	c.free = run.late
	var cancelled []int64
	require.NoError(run, run.DB.Table("outbox").Where("status = 'cancelled'").Pluck("id", &cancelled).Error)
	for _, id := range cancelled {
		c.cancelled[id] = true
	}
	_, err := run.journal.Seek(0, 0)
	require.NoError(run, err)
	begun := map[int64]bool{}
	attempts := 0
	for lines := bufio.NewScanner(run.journal); lines.Scan(); {
		var e event
		_, err := fmt.Sscan(lines.Text(), &e.what, &e.worker, &e.key, &e.id, &e.last)
		require.NoError(run, err, lines.Text())
		c.check(e)
		if e.what == "begin" {
			attempts++
			begun[e.id] = true
		}
	}
	run.Logf("%d messages of %d keys, %d attempts, %d workers killed, %d redriven, %d cancelled, %d committed late",
		len(begun), len(c.keys), attempts, run.killed, run.redriven, len(cancelled), len(run.late))
	require.Empty(run, c.violations)
	require.GreaterOrEqual(run, len(begun)+len(cancelled), run.messages*9/10)
	require.Positive(run, run.killed)
	require.Positive(run, run.redriven)
}
