package isolation

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Many workers and apps use a database whose default isolation level is strict. Messages fail the
// first time; apps enqueue, cancel and record receipts. A statement that the database refuses costs
// no message and no attempt, and delivers nothing twice.
func TestIsolation_EverybodyUnderARaisedDefault(t *testing.T) {
	t.Parallel()
	for level, raise := range map[string]string{
		"serializable":    `ALTER DATABASE %q SET default_transaction_isolation = 'serializable'`,
		"repeatable read": `ALTER ROLE postgres IN DATABASE %q SET default_transaction_isolation = 'repeatable read'`,
	} {
		t.Run(level, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.Exec(fmt.Sprintf(raise, rig.Scalar[string](t, r.DB, "SELECT current_database()")))
			c := &crowd{Rig: r, db: r.Open(), met: &failures{states: map[string]int{}}, calls: rig.NewJournal(t)}
			require.Equal(t, level, rig.Scalar[string](t, c.db, "SHOW transaction_isolation"))
			c.startWorkers(4)

			c.startApps(4, 20)

			r.Await("all have ended", func() bool { return r.Count("sent_at IS NULL AND dead_at IS NULL") == 0 })
			c.stopWorkers()
			c.requireNothingLostOrDoubled()
			require.Positive(t, c.met.of("40001")+int(c.again.Load()), "they met serialization failures")
			t.Log("refused to the workers:", c.met.states, "transactions run again by the apps:", c.again.Load())
		})
	}
}

// crowd is a set of workers and apps that use one outbox at the same time.
type crowd struct {
	*rig.Rig
	db    *gorm.DB // the apps'
	met   *failures
	calls *rig.Journal
	stops []func()
	again atomic.Int64

	mu              sync.Mutex
	sent, withdrawn []outbox.Receipt // what is to become of messages
}

// startWorkers starts processors, each with a pool of its own.
func (c *crowd) startWorkers(n int) {
	c.Helper()
	for i := range n {
		c.stops = append(c.stops, c.Start(c.Processor(c.Open(c.met.trace), outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{
				rig.Orders: c.calls.Transport(fmt.Sprint("worker-", i), secondTime),
			},
			BatchSize: 5, Concurrency: 10, PollInterval: 10 * time.Millisecond,
			Backoff: policy.Backoff{Base: time.Millisecond, Max: time.Millisecond},
		})))
	}
}

func (c *crowd) stopWorkers() {
	for _, stop := range c.stops {
		stop()
	}
}

// secondTime accepts a third of the messages only at the second attempt.
func secondTime(_ context.Context, d outbox.Delivery) (string, error) {
	if needsTwo(d.ID) && d.Attempt == 1 {
		return "", policy.Failure{Category: policy.CategoryNetwork, Code: "503"}
	}
	return "accepted", nil
}

func needsTwo(id int64) bool { return id%3 == 0 }

// startApps runs several apps at once, and waits for them.
func (c *crowd) startApps(n, deals int) {
	c.Helper()
	errs := make([]error, n)
	var all sync.WaitGroup
	for app := range n {
		all.Go(func() {
			for deal := 0; deal < deals && errs[app] == nil; deal++ {
				errs[app] = c.deal(deal)
			}
		})
	}
	all.Wait()
	require.NoError(c, errors.Join(errs...))
}

// deal enqueues three messages: one with a key that other apps use too, one that it cancels before
// it is due, and one whose receipt arrives while a worker may be sending it.
func (c *crowd) deal(number int) error {
	var receipts []outbox.Receipt
	steps := []func(tx *gorm.DB) error{
		func(tx *gorm.DB) (err error) {
			receipts, err = outbox.EnqueueAll(tx, []outbox.Message{
				{Topic: rig.Orders, IdempotencyKey: fmt.Sprint("deal-", number)}, {Topic: rig.Orders, Delay: time.Hour},
				{Topic: rig.Orders},
			})
			return err
		},
		func(tx *gorm.DB) error {
			n, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{receipts[1].ID}})
			if err == nil && n != 1 {
				err = fmt.Errorf("%d withdrawn", n)
			}
			return err
		},
		func(tx *gorm.DB) error {
			found, err := outbox.RecordReport(tx, arrived(receipts[2]))
			if err == nil && !found {
				err = errors.New("a receipt without its record")
			}
			return err
		},
	}
	for _, step := range steps {
		failed, err := untilItCommits(c.db, nil, step)
		c.again.Add(int64(failed))
		if err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent = append(c.sent, receipts[0], receipts[2])
	c.withdrawn = append(c.withdrawn, receipts[1])
	return nil
}

// requireNothingLostOrDoubled compares the results of the apps, the table and the deliveries.
func (c *crowd) requireNothingLostOrDoubled() {
	c.Helper()
	c.calls.RequireNeverTwoAtATime(c)
	begun := c.calls.Begun(c)
	byID := map[int64]outbox.Record{}
	for _, record := range c.Records() {
		byID[record.ID] = record
		require.Equal(c, record.Attempts, begun[record.ID], "deliveries of message %d", record.ID)
	}
	known := map[int64]bool{}
	for _, receipt := range c.sent {
		known[receipt.ID] = true
		want := 1
		if needsTwo(receipt.ID) {
			want = 2
		}
		require.Equal(c, outbox.StatusSent, byID[receipt.ID].Status)
		require.Equal(c, want, byID[receipt.ID].Attempts, "attempts at message %d", receipt.ID)
	}
	for _, receipt := range c.withdrawn {
		known[receipt.ID] = true
		require.Equal(c, outbox.StatusCancelled, byID[receipt.ID].Status)
		require.Zero(c, begun[receipt.ID])
	}
	require.Len(c, byID, len(known), "there is no message that nobody enqueued")
	require.Len(c, known, len(c.withdrawn)*2+len(c.withdrawn)/4, "four apps share each key")
}

// failures counts what the database refused, by SQLSTATE.
type failures struct {
	mu     sync.Mutex
	states map[string]int
}

func (f *failures) trace(c *pgx.ConnConfig) { c.Tracer = f }

// TraceQueryStart implements pgx.QueryTracer.
func (f *failures) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (f *failures) TraceQueryEnd(_ context.Context, _ *pgx.Conn, data pgx.TraceQueryEndData) {
	state := rig.SQLState(data.Err)
	if state == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.states[state]++
}

// of returns how often the database returned the code.
func (f *failures) of(state string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.states[state]
}
