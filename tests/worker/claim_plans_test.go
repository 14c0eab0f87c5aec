package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

// claimBuffers is how many buffers the locking SELECT of a claim of 100 may read.
const claimBuffers = 600

// recordBuffers is the same for a write of 100 outcomes.
const recordBuffers = 600

// A claim and a write of outcomes cost the same however many records are due, scheduled or sent.
func TestTheStatementsOfAWorkerDoNotGrowWithTheTable(t *testing.T) {
	rig.Long(t, "a large table")
	t.Parallel()
	modes := []string{"auto", "force_generic_plan"}
	r := rig.New(t)
	fill(r, rig.Orders, 20_000, "due")
	claim, record := workerStatements(r)
	const vacuum = "VACUUM (ANALYZE, INDEX_CLEANUP ON) outbox" // by default, it leaves a few dead entries
	r.Exec(vacuum)
	base := map[string]int{}
	for _, planMode := range modes {
		base[planMode] = claim.lockingBuffers(r, planMode)
		require.Less(t, base[planMode], claimBuffers)
	}
	for _, kind := range []string{"future", "sent", "due"} {
		fill(r, rig.Orders, 100_000, kind)
		r.Exec(vacuum)
		for _, planMode := range modes {
			got := claim.lockingBuffers(r, planMode)
			t.Logf("%s: %d buffers, with 100,000 %s ones more %d", planMode, base[planMode], kind, got)
			require.Less(t, got, claimBuffers, kind)
			require.LessOrEqual(t, got, base[planMode]+20, "100,000 %s records more", kind)

			recording := record.explain(r, planMode)
			require.Nil(t, recording.find("Seq Scan"), "the recording goes by the primary key")
			require.Less(t, recording.Hit+recording.Read, recordBuffers)
		}
	}
}

// The table was analysed while it was empty, or never, and then fills at once. The planner must not
// sort it.
func TestAClaimNeedsNoStatistics(t *testing.T) {
	rig.Long(t, "a large table")
	t.Parallel()
	for _, analyse := range []bool{false, true} {
		r := rig.New(t)
		r.Exec("ALTER TABLE outbox SET (autovacuum_enabled = off)")
		fill(r, rig.Orders, 100, "due")
		claim, _ := workerStatements(r)
		if analyse {
			r.Exec("VACUUM (ANALYZE) outbox")
		}
		fill(r, rig.Orders, 50_000, "due")
		for _, planMode := range []string{"auto", "force_generic_plan"} {
			require.Less(t, claim.lockingBuffers(r, planMode), claimBuffers, "analysed: %v, %s", analyse, planMode)
		}
	}
}

// While an old transaction keeps the database from removing dead rows, the index entries of sent
// messages stay at the head of the queue. A worker that has passed them does not read them again
// with each claim.
func TestAClaimUnderAnOldSnapshotStartsWhereTheLastOneEnded(t *testing.T) {
	rig.Long(t, "a large table")
	t.Parallel()
	const sent, batch = 15_000, 100
	r := rig.New(t)
	r.Exec("ALTER TABLE outbox SET (autovacuum_enabled = off)")
	fill(r, rig.Orders, 2*sent, "due")
	r.Exec("VACUUM (ANALYZE) outbox")
	defer holdSnapshot(r)()
	g := rig.NewGate(t, rig.Accept)
	statements := &rig.StatementLog{}
	var deliveries atomic.Int64
	r.Start(r.Processor(r.Open(statements.Record), outbox.ProcessorConfig{BatchSize: batch, Transports: rig.Only(
		func(ctx context.Context, d outbox.Delivery) (string, error) {
			if deliveries.Add(1) > sent {
				return g.Send(ctx, d)
			}
			return "", nil
		},
	)}))
	r.Await("half of the backlog sent", func() bool { return r.Count("status = 'sent'") == sent })

	var fromTheStart, fromTheCursor []statement
	for _, s := range statements.Take() {
		switch {
		case strings.Contains(s.SQL, "FOR UPDATE SKIP LOCKED") && slices.ContainsFunc(s.Args, isCursor):
			fromTheCursor = append(fromTheCursor, statement{s.SQL, s.Args[1:]})
		case strings.Contains(s.SQL, "FOR UPDATE SKIP LOCKED"):
			fromTheStart = append(fromTheStart, statement{s.SQL, s.Args[1:]})
		}
	}
	require.Greater(t, len(fromTheCursor), 3*len(fromTheStart), "most claims start at the cursor")
	last := fromTheCursor[len(fromTheCursor)-1].explain(r, "auto").find("LockRows")
	whole := fromTheStart[0].explain(r, "auto").find("LockRows")
	t.Logf("%d claims from the cursor, the last of which reads %d buffers, and %d from the start, which would read %d",
		len(fromTheCursor), last.Hit+last.Read, len(fromTheStart), whole.Hit+whole.Read)
	require.Positive(t, last.Rows)
	require.Less(t, last.Hit+last.Read, claimBuffers)
	require.Greater(t, whole.Hit+whole.Read, 3*(last.Hit+last.Read), "or else this test would hold nothing")
}

// isCursor reports whether the argument is the due time at which a claim starts. A claim that starts
// from the beginning has the zero time.
func isCursor(arg any) bool {
	at, ok := arg.(time.Time)
	return ok && !at.IsZero()
}

// statement is a statement that a worker sent.
type statement struct {
	sql  string
	args []any
}

// workerStatements returns the statements by which a worker claims 100 records and records their
// outcomes.
func workerStatements(r *rig.Rig) (claim, record statement) {
	r.Helper()
	statements := &rig.StatementLog{}
	p := r.Processor(r.Open(statements.Record), outbox.ProcessorConfig{BatchSize: 100})
	require.Equal(r, 100, p.ProcessOnce(r.Context()).Sent)
	for _, s := range statements.Take() {
		args := s.Args[min(1, len(s.Args)):] // the first is database/sql's word to the driver about formats
		switch {
		case strings.Contains(s.SQL, "FOR UPDATE SKIP LOCKED"):
			claim = statement{s.SQL, args}
		case strings.Contains(s.SQL, "UPDATE") && strings.Contains(s.SQL, "sent_at"):
			record = statement{s.SQL, args}
		}
	}
	require.NotEmpty(r, claim.sql)
	require.NotEmpty(r, record.sql)
	return claim, record
}

// lockingBuffers returns how many buffers the locking SELECT of a claim of 100 reads.
func (s statement) lockingBuffers(r *rig.Rig, planMode string) int {
	r.Helper()
	executed := s.explain(r, planMode)
	locking := executed.find("LockRows")
	require.NotNil(r, locking)
	require.EqualValues(r, 100, locking.Rows)
	require.NotNil(r, locking.find("Index Scan"), "in the order of the index, without a sort")
	require.Nil(r, locking.find("Sort"))
	require.Nil(r, executed.find("Seq Scan"))
	return locking.Hit + locking.Read
}

// explain runs the statement and rolls it back.
func (s statement) explain(r *rig.Rig, planMode string) *plan {
	r.Helper()
	conn, err := pgx.Connect(r.Context(), r.DSN)
	require.NoError(r, err)
	defer conn.Close(r.Context())
	var explained []*pgconn.Result
	for _, text := range []string{
		"SET plan_cache_mode = " + planMode,
		"PREPARE worker AS " + s.sql,
		"BEGIN",
		"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) EXECUTE worker" + s.literals(),
	} {
		explained, err = conn.PgConn().Exec(r.Context(), text).ReadAll()
		require.NoError(r, err, text)
	}
	var plans []struct{ Plan plan }
	require.NoError(r, json.Unmarshal(explained[0].Rows[0][0], &plans))
	_, err = conn.Exec(r.Context(), "ROLLBACK")
	require.NoError(r, err)
	return &plans[0].Plan
}

func (s statement) literals() string {
	var literals []string
	for _, arg := range s.args {
		text := fmt.Sprint(arg)
		if instant, ok := arg.(time.Time); ok {
			text = instant.Format(time.RFC3339Nano)
		}
		if arg == nil {
			literals = append(literals, "NULL")
			continue
		}
		literals = append(literals, "'"+strings.ReplaceAll(text, "'", "''")+"'")
	}
	if literals == nil {
		return ""
	}
	return "(" + strings.Join(literals, ", ") + ")"
}

// plan is a node of an executed plan. Its buffers include those of its children.
type plan struct {
	Type  string  `json:"Node Type"`
	Table string  `json:"Relation Name"`
	Rows  float64 `json:"Actual Rows"`
	Cost  float64 `json:"Total Cost"`
	Hit   int     `json:"Shared Hit Blocks"`
	Read  int     `json:"Shared Read Blocks"`
	Plans []plan
}

func (p *plan) find(nodeType string) *plan {
	if p.Type == nodeType {
		return p
	}
	for i := range p.Plans {
		if found := p.Plans[i].find(nodeType); found != nil {
			return found
		}
	}
	return nil
}

// A claim changes no index, on the table as the migration makes it.
func TestClaimsAreHeapOnlyUpdates(t *testing.T) {
	rig.Long(t, "a large table")
	t.Parallel()
	for _, payload := range []int{20, 200, 1000} {
		t.Run(fmt.Sprint("payload of ", payload, " bytes"), func(t *testing.T) { requireHeapOnlyClaims(t, payload) })
	}
}

func requireHeapOnlyClaims(t *testing.T, payload int) {
	const n = 2000
	r := rig.New(t)
	for range n / 100 {
		r.Enqueue(100, outbox.Message{
			Type: "order_confirmation", Recipient: "someone@example.test", Payload: strings.Repeat("x", payload-2),
		})
	}
	r.Exec("VACUUM (ANALYZE) outbox")
	g := rig.NewGate(t, rig.Accept)
	db := r.Open()
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1) // the backend whose statistics are flushed is the one that claimed
	p := r.Processor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{rig.Orders: g}, BatchSize: n / 2, Concurrency: n,
		Owner: "shop-worker-7c9f8d6b5-x2x4z:1",
	})
	rounds := []<-chan outbox.Summary{r.Round(t.Context(), p), r.Round(t.Context(), p)}
	for range n {
		rig.Wait(r, "a delivery", g.Entered)
	}

	flush := func() (updates, hot int) {
		next := "SELECT 1" // before version 15 a session hands its statistics in with a later statement
		if rig.Cluster(t).Version() >= 150000 {
			next = "SELECT pg_stat_force_next_flush()"
		}
		require.NoError(t, db.Exec(next).Error)
		require.NoError(
			t,
			r.DB.Raw(
				"SELECT n_tup_upd, n_tup_hot_upd FROM pg_stat_user_tables WHERE relname = 'outbox'",
			).Row().Scan(&updates, &hot),
		)
		return updates, hot
	}
	var claims, hotClaims int
	r.Await("the statistics of the claims", func() bool {
		claims, hotClaims = flush()
		return claims >= n
	})
	require.Equal(t, n, claims, "one update a message, and no recording yet")
	t.Logf("%d of %d claim updates are heap-only", hotClaims, claims)
	require.GreaterOrEqual(t, hotClaims, n*9/10)

	g.Open()
	for _, round := range rounds {
		require.Equal(t, n/2, rig.Wait(r, "a round", round).Sent)
	}
	r.Await("the statistics of the recording", func() bool {
		updates, _ := flush()
		return updates >= 2*n
	})
	updates, _ := flush()
	require.Equal(t, 2*n, updates, "one update more a message to record it")
}

// holdSnapshot opens a transaction that keeps the database from removing rows that die from now on.
func holdSnapshot(r *rig.Rig) (release func()) {
	r.Helper()
	conn, err := pgx.Connect(r.Context(), r.DSN)
	require.NoError(r, err)
	for _, statement := range []string{"BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT txid_current()"} {
		_, err := conn.Exec(r.Context(), statement)
		require.NoError(r, err)
	}
	return func() { _ = conn.Close(context.Background()) }
}
