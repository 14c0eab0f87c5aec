package worker

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// withReminders enqueues one due message for each key, and nine scheduled ones behind it.
func withReminders(t *testing.T, db *gorm.DB, keys int) (first []outbox.Receipt) {
	for i := range keys {
		m := outbox.Message{Topic: "email", OrderingKey: fmt.Sprintf("key%02d", i)}
		first = append(first, rig.Enqueue(t, db, m)...)
		m.Delay = time.Hour
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{m}, 9)...)
	}
	return first
}

// On MySQL, an ordered claim counts the scheduled records of a key against its limit.
func TestProcessOnceTakesEveryDueKeyThatFits(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		withReminders(t, db, 50)
		require.Equal(t, 50, rig.Drain(t, db, &rig.Mailbox{}).Sent)
	})
}

func TestALockedKeyDoesNotHideTheKeysAfterIt(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		if db.Name() == "sqlite" {
			t.Skip("SQLite locks no rows")
		}
		first := withReminders(t, db, 5)
		rig.Exec(t, rig.Begin(t, db), "SELECT id FROM outbox WHERE id = ? FOR UPDATE", first[0].ID)
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			BatchSize: 10, Transports: rig.WithIdleTopics(&rig.Mailbox{}),
		})
		require.NoError(t, err)
		require.Equal(t, 4, p.ProcessAll(t.Context()).Sent)
	})
}

// A fair claim on MySQL counts the leased records of small tenants against its limit, so a short
// result does not mean that nothing else is due.
func TestASlowMessageDoesNotMakeAnotherTenantWaitForPolls(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{Fair: true}))
			rig.Enqueue(t, db, outbox.Message{Topic: "email", TenantID: "slow"})
			quick := outbox.Message{Topic: "email", TenantID: "quick"}
			rig.Enqueue(t, db, slices.Repeat([]outbox.Message{quick}, 200)...)
			ctx, cancel := context.WithCancel(t.Context())
			send := func(_ context.Context, d outbox.Delivery) (string, error) {
				if d.TenantID == "slow" {
					<-ctx.Done()
				}
				return "", nil
			}
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(send)},
				BatchSize:  10, PollInterval: time.Hour,
			})
			require.NoError(t, err)
			var running sync.WaitGroup
			running.Go(func() { _ = p.Run(ctx) })
			defer running.Wait()
			defer cancel()
			rig.Await(t, "the quick tenant's backlog", func() bool { return p.Totals().Sent == 200 })
		})
	}
}

// arrivals makes messages claimable in the ways that another process or an operator can, none of
// which wakes the processor, and checks that each is sent within a poll interval.
type arrivals struct {
	t      *testing.T
	db     *gorm.DB // not the processor's handle
	random *rand.Rand

	mu   sync.Mutex
	sent map[int64]time.Time
}

const arrivalPoll = time.Second

func (a *arrivals) Send(_ context.Context, d outbox.Delivery) (string, error) {
	if d.Type == "rejected" {
		return "", policy.Failure{Category: policy.CategoryRejected}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	assert.NotContains(a.t, a.sent, d.ID, "it is sent twice")
	a.sent[d.ID] = time.Now()
	return "", nil
}

func (a *arrivals) update(id int64, assignments string) {
	rig.Exec(a.t, a.db, "UPDATE outbox SET "+assignments+" WHERE id = ?", id)
}

// wait lets the processor see the table as it is, and ends at a random phase of its polls.
func (a *arrivals) wait() {
	rig.Pass(arrivalPoll + time.Duration(a.random.Int64N(int64(arrivalPoll))))
	synctest.Wait()
}

// free enqueues a message, and returns the one that has become claimable just now.
func (a *arrivals) free(way string, m outbox.Message) int64 {
	enqueue := func(delay time.Duration) int64 {
		m.Delay = delay
		return rig.Enqueue(a.t, a.db, m)[0].ID
	}
	only := func(id int64) outbox.Filter { return outbox.Filter{IDs: []int64{id}} }
	switch way {
	case "an old due time":
		m.ScheduledFor = time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC)
	case "a retry":
		id := enqueue(time.Hour)
		a.wait()
		a.update(id, "attempts = 1, due_at = created_at")
		return id
	case "a lease that has ended":
		id := enqueue(time.Hour)
		a.update(id, "status = 'processing', attempts = 1, lease_token = message_id, "+
			"lease_owner = 'gone', leased_until = due_at, due_at = created_at")
		a.wait()
		a.update(id, "leased_until = created_at")
		return id
	case "the next message of a key":
		m.OrderingKey = fmt.Sprint("next:", a.random.Int())
		first, next := enqueue(time.Hour), enqueue(0)
		a.wait()
		require.NoError(a.t, a.db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, only(first))
			return err
		}))
		return next
	case "Resume":
		lane := outbox.Lane{Topic: m.Topic, TenantID: []string{"", m.TenantID}[a.random.IntN(2)]}
		require.NoError(a.t, outbox.Pause(a.db, lane, outbox.PauseOptions{}))
		id := enqueue(0)
		a.wait()
		_, err := outbox.Resume(a.db, lane)
		require.NoError(a.t, err)
		return id
	case "Redrive":
		m.Type = "rejected"
		id := enqueue(0)
		a.wait()
		a.update(id, "type = 'corrected'")
		n, err := outbox.Redrive(a.db, outbox.RedriveOptions{Filter: only(id)})
		require.NoError(a.t, err)
		require.EqualValues(a.t, 1, n)
		return id
	}
	return enqueue(0)
}

var waysToArrive = []string{
	"another process", "an old due time", "a retry", "a lease that has ended",
	"the next message of a key", "Resume", "Redrive",
}

func (a *arrivals) check(topics []string) {
	freed, ways := map[int64]time.Time{}, map[int64]string{}
	for n := range 5 * len(waysToArrive) {
		m := outbox.Message{
			Topic: topics[a.random.IntN(len(topics))], TenantID: fmt.Sprint("tenant", a.random.IntN(3)),
		}
		if a.random.IntN(2) > 0 {
			m.OrderingKey = fmt.Sprint([]string{"a", "m", "z"}[a.random.IntN(3)], n)
		}
		way := waysToArrive[n%len(waysToArrive)]
		id := a.free(way, m)
		freed[id], ways[id] = time.Now(), way
		a.wait()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, at := range freed {
		require.Contains(a.t, a.sent, id, ways[id])
		require.LessOrEqual(a.t, a.sent[id].Sub(at), arrivalPoll, ways[id])
	}
}

// surroundings are the circumstances in which messages arrive.
type surroundings struct {
	fresh       func(testing.TB) gorm.Dialector
	fair        bool
	workers     int
	oldSnapshot bool
	seed        uint64
}

func TestEveryMessageIsFoundWithinAPollIntervalBesideScheduledKeys(t *testing.T) {
	for name, s := range map[string]surroundings{
		"postgres":      {fresh: rig.Postgres, workers: 1, seed: 0},
		"postgres/fair": {fresh: rig.Postgres, fair: true, workers: 2, oldSnapshot: true, seed: 1},
		"sqlite":        {fresh: rig.SQLite, workers: 1, seed: 0},
		"sqlite/fair":   {fresh: rig.SQLite, fair: true, workers: 1, seed: 1},
		"mysql":         {fresh: rig.MySQL, workers: 2, oldSnapshot: true, seed: 2},
		"mysql/fair":    {fresh: rig.MySQL, fair: true, workers: 2, oldSnapshot: true, seed: 3},
		"mariadb/fair":  {fresh: rig.MariaDB, fair: true, workers: 1, seed: 4},
	} {
		t.Run(name, func(t *testing.T) {
			dialector := s.fresh(t)
			synctest.Test(t, func(t *testing.T) { checkArrivals(t, dialector, s) })
		})
	}
}

func checkArrivals(t *testing.T, dialector gorm.Dialector, s surroundings) {
	open := func() *gorm.DB {
		db := rig.OpenGorm(t, dialector, gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{Fair: s.fair}))
		return db
	}
	a := &arrivals{t: t, db: open(), random: rand.New(rand.NewPCG(s.seed, 0)), sent: map[int64]time.Time{}}
	if a.db.Name() == "mysql" {
		rig.Exec(t, a.db, "ALTER TABLE outbox ADD INDEX outbox_recent (topic, sent_at, dead_at, due_at)")
	}
	topics := []string{"shared", "shared too", "own", "own too"}
	cfg := outbox.ProcessorConfig{
		PollInterval: arrivalPoll, Topics: map[string]outbox.TopicConfig{}, Logger: slog.New(slog.DiscardHandler),
	}
	for i, topic := range topics {
		cfg.Topics[topic] = outbox.TopicConfig{Transport: a, Concurrency: i / 2}
		rig.Enqueue(t, a.db,
			outbox.Message{Topic: topic, OrderingKey: "later", Delay: time.Hour},
			outbox.Message{Topic: topic, TenantID: "later", Delay: time.Hour})
	}
	if s.oldSnapshot {
		old := rig.Begin(t, a.db, &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		rig.Count(t, old, "outbox")
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var processors []*outbox.Processor
	for range s.workers {
		p, err := outbox.NewProcessor(open(), cfg)
		require.NoError(t, err)
		processors = append(processors, p)
		running.Go(func() { _ = p.Run(ctx) })
	}
	a.wait()
	a.check(topics)
	for _, p := range processors {
		require.Zero(t, p.Totals().Errors)
	}
}
