package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// With these joins and sorts switched off, the planner runs the subquery of "id IN (SELECT … LIMIT
// n)" once for each row of the table, and each run locks n more rows.
func TestOneClaimNeverTakesMoreThanItsLimit(t *testing.T) {
	t.Parallel()
	off := []rig.Option{}
	for _, way := range []string{"hashjoin", "mergejoin", "hashagg", "sort", "material", "bitmapscan"} {
		off = append(off, rig.Setting("enable_"+way, "off"))
	}
	for name, options := range map[string][]rig.Option{
		"in the order of an index": off,
		"without indexes": append(
			off[:len(off):len(off)], rig.Setting("enable_indexscan", "off"), rig.Setting("enable_indexonlyscan", "off"),
		),
		"generic plan":        append(off[:len(off):len(off)], rig.Setting("plan_cache_mode", "force_generic_plan")),
		"as the server likes": nil,
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			r.Exec("ALTER TABLE outbox SET (autovacuum_enabled = off)") // which would analyse it
			r.Enqueue(20, outbox.Message{})
			g := rig.NewGate(t, rig.Accept)
			p := r.Processor(r.Open(options...), outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{rig.Orders: g}, BatchSize: 3,
			})

			summary := r.Round(t.Context(), p)
			for range 3 {
				rig.Wait(r, "a delivery", g.Entered)
			}
			require.Equal(t, 3, r.Count("status = 'processing'"), "leased by one claim")
			require.Equal(t, 17, r.Count("status = 'pending' AND attempts = 0 AND lease_token IS NULL"))

			g.Open()
			require.Equal(t, outbox.Summary{Claimed: 3, Sent: 3}, rig.Wait(r, "the round", summary))
			require.Equal(
				t, 3, r.Count("status = 'sent'"), "the record statement writes no more than it should, either",
			)
		})
	}
}

func TestEachMessageIsDeliveredOnceByFourProcesses(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(1000, outbox.Message{})
	j := rig.NewJournal(t)
	var processes []*workerProcess
	for n := range 4 {
		processes = append(processes, startWorker(r, workerConfig{
			Journal: j.Path(), Owner: fmt.Sprintf("worker-%d", n), BatchSize: 50, Concurrency: 8,
			Poll: 50 * time.Millisecond,
		}))
	}

	r.Await("1,000 messages sent", func() bool { return r.Count("status = 'sent'") == 1000 })
	for _, c := range processes {
		c.stop()
	}

	j.RequireOnceEach(t, receipts)
	j.RequireNeverTwoAtATime(t)
	require.Equal(t, 1000, r.Count("status = 'sent' AND attempts = 1 AND lease_token IS NULL AND lease_owner IS NULL"))
}

func TestClaimsNeverOverlap(t *testing.T) {
	t.Parallel()
	const claimers, batch, backlog = 8, 50, 300
	r := rig.New(t)
	r.Enqueue(backlog, outbox.Message{})
	g := rig.NewGate(t, rig.Accept)
	var rounds []<-chan outbox.Summary
	for range claimers {
		p := r.Processor(r.Open(), outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{rig.Orders: g}, BatchSize: batch, Concurrency: batch,
		})
		rounds = append(rounds, r.Round(t.Context(), p))
	}

	seen := map[int64]bool{}
	for range backlog {
		d := rig.Wait(r, "a delivery", g.Entered)
		require.False(t, seen[d.ID], "message %d was claimed twice", d.ID)
		require.Equal(t, 1, d.Attempt)
		seen[d.ID] = true
	}
	g.Open()
	claimed := 0
	for _, summaries := range rounds {
		s := rig.Wait(r, "a round", summaries)
		require.LessOrEqual(t, s.Claimed, batch)
		require.Equal(t, s.Claimed, s.Sent)
		claimed += s.Claimed
	}
	require.Equal(t, backlog, claimed)
	require.Empty(t, g.Entered)
}

// The claim rule exists twice, in SQL and in policy.Decide. The clock of the database is fixed
// here, and both must decide the same for each state of a record, including the exact bounds.
func TestTheClaimRuleInSQLIsPolicyDecide(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := rig.New(t)
	r.Exec(`CREATE FUNCTION public.statement_timestamp() RETURNS timestamptz STABLE LANGUAGE sql
		AS $$ SELECT timestamptz '2026-03-01 12:00:00+00' $$`)
	states := insertStates(r, now)
	j := rig.NewJournal(t)
	p := r.Processor(r.Open(rig.Setting("search_path", "public, pg_catalog")), outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{rig.Orders: j.Transport("worker", rig.Accept)}, BatchSize: 1000,
	})
	before := r.Records()

	summary := p.ProcessOnce(t.Context())

	begun := j.Begun(t)
	for i, after := range r.Records() {
		state := states[i]
		switch decision := policy.Decide(state, now); decision {
		case policy.Send, policy.Reclaim:
			require.Equal(t, 1, begun[after.ID], "%+v: %s", state, decision)
			require.Equal(t, outbox.StatusSent, after.Status, "%+v", state)
			require.Equal(t, state.Attempts+1, after.Attempts, "%+v", state)
		case policy.Fail:
			require.Zero(t, begun[after.ID], "%+v: %s", state, decision)
			require.Equal(t, outbox.StatusFailed, after.Status, "%+v", state)
			code := map[policy.Status]string{
				policy.StatusPending: "attempts_exhausted", policy.StatusProcessing: "lease_expired",
			}
			require.Equal(t, code[state.Status], *after.LastErrorCode, "%+v", state)
		case policy.Expire:
			require.Zero(t, begun[after.ID], "%+v: %s", state, decision)
			require.Equal(t, outbox.StatusExpired, after.Status, "%+v", state)
		default:
			require.Equal(t, before[i], after, "%+v: %s", state, decision)
		}
	}
	require.Equal(t, summary.Claimed, summary.Sent+summary.Failed+summary.Expired)
	require.Positive(t, summary.Failed)
	require.Positive(t, summary.Expired)
}

// insertStates writes a record for each combination of values that the claim rule reads, in the
// order of the ids.
func insertStates(r *rig.Rig, now time.Time) []policy.State {
	r.Helper()
	times := []time.Time{now.Add(-time.Microsecond), now, now.Add(time.Microsecond)}
	maybe := append(times, time.Time{})
	// of a life of a microsecond nothing would be left to send in
	lives := []time.Time{times[0], now, now.Add(time.Hour), {}}
	var states []policy.State
	for _, status := range []policy.Status{policy.StatusPending, policy.StatusProcessing} {
		for _, attempts := range []int{0, 1, 2, 3, 4} {
			for _, due := range times {
				for _, until := range maybe {
					for _, expires := range lives {
						states = append(states, policy.State{
							Status: status, Attempts: attempts, MaxAttempts: 3, DueAt: due, LeasedUntil: until,
							ExpiresAt: expires,
						})
					}
				}
			}
		}
	}
	for _, status := range []policy.Status{
		policy.StatusSent, policy.StatusRejected, policy.StatusFailed, policy.StatusCancelled, policy.StatusExpired,
	} {
		states = append(states, policy.State{Status: status, Attempts: 1, MaxAttempts: 3, DueAt: times[0]})
	}
	for _, s := range states {
		var sent, dead *time.Time
		switch {
		case s.Status == policy.StatusSent:
			sent = &now
		case s.Status.Terminal():
			dead = &now
		}
		r.Exec(`INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts, max_attempts,
			due_at, leased_until, expires_at, sent_at, dead_at, created_at, updated_at)
			VALUES ('', ?, '', '', '{}', gen_random_uuid(), ?, ?, ?, ?, ?, ?, ?, ?, now(), now())`,
			rig.Orders, s.Status, s.Attempts, s.MaxAttempts, s.DueAt, pointer(s.LeasedUntil), pointer(s.ExpiresAt),
			sent, dead)
	}
	return states
}

func pointer(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

func TestRunIsFairToATopicThatComesLater(t *testing.T) {
	t.Parallel()
	// In real time, the other claimers go on with the backlog for as long as the machine delays the
	// statement that claims the urgent messages. In virtual time, a statement takes none.
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		const batch, senders = 50, 10
		fill(r, "bulk", 10_000, "due")
		var bulk atomic.Int64
		begun := make(chan int64, 100)
		p := r.Processor(r.Open(), outbox.ProcessorConfig{
			BatchSize: batch, Concurrency: senders, Transports: map[string]outbox.Transport{
				"bulk": outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
					bulk.Add(1)
					rig.Pass(time.Millisecond)
					return "", nil
				}),
				"urgent": outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
					begun <- bulk.Load()
					return "", nil
				}),
			}})
		r.Start(p)
		rig.Pass(50 * time.Millisecond)

		for range 10 { // at every phase of the claims
			rig.Pass(time.Millisecond)
			synctest.Wait()
			r.Enqueue(1, outbox.Message{Topic: "urgent"})
			committed := bulk.Load()
			passedBy := rig.Wait(r, "an urgent delivery", begun) - committed
			// Four batches may wait, and each sender may have taken one that it has not begun. The
			// claims that find the urgent message also refill the half of the queue that is free.
			require.LessOrEqual(t, passedBy, int64(4*batch+senders+2*batch),
				"messages of the backlog that went first")
		}
		require.Less(t, bulk.Load(), int64(10_000), "the backlog has lasted")
	})
}

// The pool has one connection and wraps it for prepared statements. The worker must not wait for a
// connection that it holds itself.
func TestAWorkerNeedsButOneConnection(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(200, outbox.Message{})
	db := r.Open().Session(&gorm.Session{PrepareStmt: true})
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	j := rig.NewJournal(t)
	r.Start(r.Processor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{rig.Orders: j.Transport("worker", rig.Accept)}, BatchSize: 20,
	}))

	r.Await("all sent", func() bool { return r.Count("status = 'sent'") == 200 })

	j.RequireOnceEach(t, receipts)
}

// Workers meet serialization failures under an isolation level that refuses concurrent updates.
// They count as short outages and cause no second delivery.
func TestWorkersUnderSerializableIsolation(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(400, outbox.Message{})
	j := rig.NewJournal(t)
	for range 3 {
		db := r.Open(rig.Setting("default_transaction_isolation", "serializable"))
		r.Start(r.Processor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{rig.Orders: j.Transport("worker", rig.Accept)}, BatchSize: 20,
			PollInterval: 50 * time.Millisecond,
		}))
	}

	r.Await("all sent", func() bool { return r.Count("status = 'sent' AND attempts = 1") == 400 })

	j.RequireOnceEach(t, receipts)
}

// An UPDATE returns its rows in any order. The message that has been due for longest still goes
// first.
func TestAWorkerDeliversTheOldestFirst(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	now := time.Now()
	for range 50 {
		r.Enqueue(2, outbox.Message{ScheduledFor: now.Add(-rand.N(time.Hour))}) // both due at once: by id then
	}
	var want []int64
	require.NoError(t, r.DB.Table("outbox").Order("due_at, id").Pluck("id", &want).Error)
	var got []int64
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Concurrency: 1, Transports: rig.Only(
		func(_ context.Context, d outbox.Delivery) (string, error) {
			got = append(got, d.ID)
			return "", nil
		},
	)})

	p.ProcessOnce(t.Context())

	require.Equal(t, want, got)
}

// Rounds of one processor may overlap.
func TestRoundsOfOneProcessorMayOverlap(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(200, outbox.Message{})
	j := rig.NewJournal(t)
	p := r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{rig.Orders: j.Transport("worker", rig.Accept)}, BatchSize: 10,
	})
	var rounds sync.WaitGroup
	var sent atomic.Int64
	for range 8 {
		rounds.Go(func() {
			for s := p.ProcessOnce(context.Background()); s.Claimed > 0; s = p.ProcessOnce(context.Background()) {
				sent.Add(int64(s.Sent))
			}
		})
	}
	rounds.Wait()

	require.EqualValues(t, 200, sent.Load())
	j.RequireOnceEach(t, receipts)
}

// fill writes n records of a kind in one statement: due, future or sent, as workers would have left
// them.
func fill(r *rig.Rig, topic string, n int, kind string) {
	r.Helper()
	due, sent := "now() - interval '1 hour' + n * interval '1 microsecond'", "NULL"
	switch kind {
	case "future":
		due = "now() + interval '1 day' + n * interval '1 microsecond'"
	case "sent":
		sent = "now()"
	}
	r.Exec(fmt.Sprintf(`INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts,
		max_attempts, due_at, sent_at, created_at, updated_at)
		SELECT '', '%[1]s', 'filled', 'someone@example.test', '{"order": 7, "total": "12.50", "note": "as large as a small order"}',
		gen_random_uuid(), CASE WHEN %[2]s IS NULL THEN 'pending' ELSE 'sent' END, 0, 8, %[3]s, %[2]s, now(), now()
		FROM generate_series(1, %[4]d) AS n`, topic, sent, due, n))
}

// counting is a transport that accepts and counts.
func counting(n *atomic.Int64) outbox.Transport {
	return outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		n.Add(1)
		return "", nil
	})
}
