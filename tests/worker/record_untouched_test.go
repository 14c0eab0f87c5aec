package worker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// On PostgreSQL, a worker writes the outcomes of sent messages without locking their records first,
// unless another transaction has touched them.

// recordTrace notes the errors of a pool, and counts its writes of outcomes that lock first.
type recordTrace struct {
	mu      sync.Mutex
	locking int
	states  []string
}

func (w *recordTrace) install(c *pgx.ConnConfig) { c.Tracer = w }

func (w *recordTrace) TraceQueryStart(
	ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData,
) context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Contains(q.SQL, "width_bucket") && strings.Contains(q.SQL, "SKIP LOCKED") {
		w.locking++
	}
	return ctx
}

func (w *recordTrace) TraceQueryEnd(_ context.Context, _ *pgx.Conn, q pgx.TraceQueryEndData) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q.Err != nil {
		w.states = append(w.states, rig.SQLState(q.Err))
	}
}

// claimThree enqueues and claims three messages as a worker does, and returns their IDs and the
// outcomes that say that they were sent.
func claimThree(r *rig.Rig, db *gorm.DB) (q *store.Queue, ids []int64, sent []store.Outcome) {
	s, err := store.New("postgres", store.Options{
		Table: "outbox", TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{},
		DeleteSent: r.Plugin.DeleteSent,
	})
	require.NoError(r, err)
	q = s.On(db)
	r.Enqueue(3, outbox.Message{})
	claims, err := q.Claim(r.Context(), store.ClaimRequest{Topic: rig.Orders, Limit: 3, Lease: time.Hour})
	require.NoError(r, err)
	require.Len(r, claims, 3)
	for _, c := range claims {
		ids = append(ids, c.ID)
		sent = append(sent, store.Outcome{ID: c.ID, Token: c.Token, Status: policy.StatusSent})
	}
	return q, ids, sent
}

func TestAHealthyDrainLocksEachRecordOnlyOnce(t *testing.T) {
	for name, c := range map[string]struct {
		plugin  outbox.Plugin
		message outbox.Message
	}{
		"plain":   {},
		"ordered": {message: outbox.Message{OrderingKey: "invoice:1"}},
		"fair":    {plugin: outbox.Plugin{Fair: true}},
		"deleted": {plugin: outbox.Plugin{DeleteSent: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, trace := rig.NewOn(t, rig.Cluster(t), c.plugin), &recordTrace{}
			r.Enqueue(30, c.message)
			db := r.Open(trace.install)
			require.Equal(t, 30, r.Processor(db, outbox.ProcessorConfig{}).ProcessAll(t.Context()).Sent)
			require.Zero(t, trace.locking)
			require.Empty(t, trace.states)
		})
	}
}

func TestOneWriteSkipsOnlyTheRecordsThatAreLocked(t *testing.T) {
	cancel := func(r *rig.Rig, id int64) *gorm.DB {
		tx := rig.Begin(r, r.DB)
		_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{id}})
		require.NoError(r, err)
		return tx
	}
	for name, c := range map[string]struct {
		touch   func(r *rig.Rig, id int64)
		locking int
		skipped bool
	}{
		"frozen": {touch: func(r *rig.Rig, _ int64) { r.Exec("VACUUM (FREEZE) outbox") }},
		"a committed Cancel": {
			touch: func(r *rig.Rig, id int64) { require.NoError(r, cancel(r, id).Commit().Error) },
		},
		"a Cancel that was rolled back": {
			touch:   func(r *rig.Rig, id int64) { require.NoError(r, cancel(r, id).Rollback().Error) },
			locking: 1,
		},
		"an open Cancel": {touch: func(r *rig.Rig, id int64) { cancel(r, id) }, locking: 1, skipped: true},
	} {
		for kept, plugin := range map[string]outbox.Plugin{"kept": {}, "deleted": {DeleteSent: true}} {
			t.Run(name+"/"+kept, func(t *testing.T) {
				t.Parallel()
				r, trace := rig.NewOn(t, rig.Cluster(t), plugin), &recordTrace{}
				q, ids, sent := claimThree(r, r.Open(trace.install))
				c.touch(r, ids[2])
				written, err := q.Record(t.Context(), sent, true)
				require.NoError(t, err)
				if c.skipped {
					ids = ids[:2]
				}
				require.ElementsMatch(t, ids, written)
				require.Equal(t, 3-len(ids), r.Count("status = 'processing'"))
				require.Equal(t, c.locking, trace.locking)
				require.Empty(t, trace.states, "the write has not waited for a timeout")
			})
		}
	}
}

// A constraint pauses the write after it has updated the first record and found the second one
// untouched. The application then locks the second record, and asks for the first.
func TestACancelThatOvertakesAWriteNeitherStopsItNorDeadlocks(t *testing.T) {
	t.Parallel()
	r, trace := rig.New(t), &recordTrace{}
	q, ids, sent := claimThree(r, r.Open(trace.install))
	r.Exec(`CREATE SEQUENCE paused; CREATE SEQUENCE resumed`)
	r.Exec(`CREATE FUNCTION pause() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
		PERFORM nextval('paused');
		WHILE NOT (SELECT is_called FROM resumed) LOOP PERFORM pg_sleep(0.001); END LOOP;
		RETURN true; END $$`)
	r.Exec(`ALTER TABLE outbox ADD CHECK (CASE WHEN id = 2 AND status = 'sent' THEN pause() END) NOT VALID`)
	require.Equal(t, []int64{1, 2, 3}, ids)

	var written []int64
	recorded := make(chan error, 1)
	go func() {
		var err error
		written, err = q.Record(t.Context(), sent, true)
		recorded <- err
	}()
	r.Await("the pause", func() bool { return rig.Scalar[bool](t, r.DB, "SELECT is_called FROM paused") })
	payment := rig.Begin(t, r.DB)
	_, err := outbox.Cancel(payment, outbox.Filter{IDs: ids[1:2]})
	require.NoError(t, err)
	rig.Exec(t, payment, "SELECT nextval('resumed')")
	_, err = outbox.Cancel(payment, outbox.Filter{IDs: ids[:1]})
	require.NoError(t, err)

	require.NoError(t, rig.Wait(t, "the write", recorded))
	require.Contains(t, written, ids[2], "the transaction is still open")
	require.NotContains(t, written, ids[1])
	require.Equal(t, []string{"55P03"}, trace.states)
	require.NoError(t, payment.Commit().Error)
	_, err = q.Record(t.Context(), sent, true)
	require.NoError(t, err)
	require.Equal(t, 3, r.Count("status = 'sent'"))
}

func TestAWriteLeavesTheLockTimeoutOfItsSessionAlone(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	db := r.Open(rig.Setting("lock_timeout", "7s"))
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	write := func(db *gorm.DB) {
		q, ids, sent := claimThree(r, db)
		written, err := q.Record(t.Context(), sent, true)
		require.NoError(t, err)
		require.ElementsMatch(t, ids, written)
		require.Equal(t, "7s", rig.Scalar[string](t, db, "SHOW lock_timeout"))
	}
	write(db)
	write(rig.Begin(t, db))
}

// A view has neither system columns nor indexes.
func TestAProcessorWorksThroughAView(t *testing.T) {
	t.Parallel()
	for _, plugin := range []outbox.Plugin{{}, {Fair: true}, {DeleteSent: true}} {
		r, trace := rig.NewOn(t, rig.Cluster(t), plugin), &recordTrace{}
		r.Exec("CREATE SCHEMA v2; CREATE VIEW v2.outbox AS SELECT * FROM public.outbox")
		db := r.Open(trace.install, rig.Setting("search_path", "v2, public"))
		rig.Enqueue(t, db, outbox.Message{Topic: rig.Orders},
			outbox.Message{Topic: rig.Orders, OrderingKey: "invoice:1"})
		s := r.Processor(db, outbox.ProcessorConfig{}).ProcessAll(t.Context())
		require.Equal(t, outbox.Summary{Claimed: 2, Sent: 2}, rig.Counts(s))
		require.Positive(t, trace.locking)
		require.Empty(t, trace.states)
	}
}

// If the privilege is revoked under a running processor, the server refuses one write.
func TestOutcomesAreWrittenWithFewPrivileges(t *testing.T) {
	for role, revoke := range map[string]string{
		"reads_named_columns": "REVOKE SELECT ON outbox FROM reads_named_columns",
		"changes_no_settings": "REVOKE EXECUTE ON FUNCTION set_config FROM PUBLIC",
		"reads_no_catalog":    "REVOKE SELECT ON pg_class FROM PUBLIC",
	} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			r, trace := rig.New(t), &recordTrace{}
			r.Exec("CREATE ROLE " + role + " LOGIN")
			t.Cleanup(func() { r.Exec("DROP OWNED BY " + role); r.Exec("DROP ROLE " + role) })
			r.Exec("GRANT ALL ON ALL TABLES IN SCHEMA public TO " + role)
			start := func() *outbox.Processor {
				db := r.Open(trace.install, func(c *pgx.ConnConfig) { c.User = role })
				defer func() { trace.states = nil }() // the checks at the start may be refused
				return r.Processor(db, outbox.ProcessorConfig{})
			}
			deliver := func(p *outbox.Processor) {
				r.Enqueue(3, outbox.Message{})
				require.Equal(t, outbox.Summary{Claimed: 3, Sent: 3}, rig.Counts(p.ProcessAll(t.Context())))
			}
			running := start()
			deliver(running)
			r.Exec(revoke)
			columns := rig.Scalar[string](t, r.DB, `SELECT string_agg(quote_ident(column_name), ', ')
				FROM information_schema.columns WHERE table_name = 'outbox'`)
			r.Exec("GRANT SELECT (" + columns + ") ON outbox TO " + role)
			deliver(running)
			deliver(running)
			require.Equal(t, []string{"42501"}, trace.states)
			deliver(start())
			require.Empty(t, trace.states)
		})
	}
}

// Each hook logs the timeout under which it runs. It is added before or after the first write.
func TestTheApplicationsHooksRunOnceAndWithoutATimeout(t *testing.T) {
	const note = `INSERT INTO log VALUES (NEW.id, current_setting('lock_timeout'))`
	const trigger = `CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN ` + note + `; RETURN NEW; END $$;
		CREATE TRIGGER note AFTER UPDATE ON %s FOR EACH ROW WHEN (NEW.status = 'sent') EXECUTE FUNCTION note()`
	for name, hook := range map[string]string{
		"a trigger": fmt.Sprintf(trigger, "outbox"),
		"a rule":    `CREATE RULE note AS ON UPDATE TO outbox WHERE NEW.status = 'sent' DO ALSO ` + note,
		"a trigger of a child": `CREATE TABLE child () INHERITS (outbox);
			WITH moved AS (DELETE FROM ONLY outbox RETURNING *) INSERT INTO child SELECT * FROM moved;` +
			fmt.Sprintf(trigger, "child"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, running := range []bool{false, true} {
				r := rig.New(t)
				p := r.Processor(r.Open(rig.Setting("lock_timeout", "7s")), outbox.ProcessorConfig{})
				if running {
					r.Enqueue(1, outbox.Message{})
					require.Equal(t, 1, p.ProcessAll(t.Context()).Sent)
				}
				r.Enqueue(3, outbox.Message{})
				r.Exec("CREATE TABLE log (id bigint, timeout text)")
				r.Exec(hook)
				require.Equal(t, outbox.Summary{Claimed: 3, Sent: 3}, rig.Counts(p.ProcessAll(t.Context())))
				require.Equal(t, "7s 7s 7s", rig.Scalar[string](t, r.DB, "SELECT string_agg(timeout, ' ') FROM log"))
			}
		})
	}
}
