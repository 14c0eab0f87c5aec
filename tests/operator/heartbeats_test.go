package operator

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// silence measures the longest time between the heartbeats of a pool.
type silence struct {
	rig.StatementLog
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func (s *silence) TraceQueryStart(
	ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData,
) context.Context {
	if strings.Contains(data.SQL, "outbox_workers") {
		s.end()
	}
	return ctx
}

// end ends the current silence, and returns the longest.
func (s *silence) end() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest, s.last = max(s.longest, time.Since(s.last)), time.Now()
	return s.longest
}

// busyWorker returns a processor with a pool of four whose handlers each hold a connection for so
// long.
func busyWorker(r *rig.Rig, hold time.Duration, log *slog.Logger) (*outbox.Processor, *silence) {
	s := &silence{last: time.Now()}
	db := r.Open(func(c *pgx.ConnConfig) { c.Tracer = s })
	pool, err := db.DB()
	require.NoError(r, err)
	pool.SetMaxOpenConns(4)
	pool.SetMaxIdleConns(4)
	handle := func(ctx context.Context, _ outbox.Delivery) (string, error) {
		conn, err := pool.Conn(ctx)
		if err != nil {
			return "", err
		}
		time.Sleep(hold)
		return "", conn.Close()
	}
	return r.Processor(db, outbox.ProcessorConfig{Transports: rig.Only(handle), Logger: log}), s
}

// deadAfter is the silence after which a worker is listed as dead.
const deadAfter = 30 * time.Second

func TestABusyPoolDoesNotSilenceHeartbeats(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		r.Enqueue(400, outbox.Message{})
		p, heartbeats := busyWorker(r, 3*time.Second, nil)
		stop := r.Start(p)
		time.Sleep(5 * time.Minute)
		longest := heartbeats.end()
		stop()
		require.Less(t, longest, deadAfter)
		require.Greater(t, r.Count("status = 'sent'"), 200)
	})
}

func TestAHeartbeatWithoutAConnectionIsLogged(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		r.Enqueue(4, outbox.Message{})
		var log strings.Builder
		p, _ := busyWorker(r, 45*time.Second, slog.New(slog.NewTextHandler(&log, nil)))
		p.ProcessAll(t.Context())
		require.Equal(t, 1, strings.Count(log.String(), "no free connection for a heartbeat"))
	})
}

// A job that holds leases in silence is listed as dead, so a living one must not be silent.
func TestAJobSendsHeartbeatsDuringALongAttempt(t *testing.T) {
	for name, run := range map[string]func(*outbox.Processor, context.Context) outbox.Summary{
		"ProcessAll": (*outbox.Processor).ProcessAll, "ProcessOnce": (*outbox.Processor).ProcessOnce,
	} {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				r.Enqueue(1, outbox.Message{})
				p, heartbeats := busyWorker(r, 50*time.Second, nil)
				require.Equal(t, 1, run(p, t.Context()).Sent)
				require.Less(t, heartbeats.end(), deadAfter)
			})
		})
	}
}

func TestAnOperationWhoseLastChunkHangsHasFailed(t *testing.T) {
	rig.Long(t, "five seconds of waiting for a lock")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{})
	r.Exec("UPDATE outbox SET " + sent)
	// Purge skips locked rows, but waits for the table lock that an index build takes.
	rig.Exec(t, rig.Begin(t, r.DB), "LOCK TABLE outbox IN SHARE MODE")
	ctx, cancel := context.WithCancel(t.Context())
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() {
		defer cancel()
		rig.WaitsForLock(t, r.DB)
	})
	o, err := outbox.Plugin{}.BeginOperation(r.DB, outbox.Operation{Action: "purge"})
	require.NoError(t, err)
	o, err = outbox.Plugin{}.RunOperation(r.DB.WithContext(ctx), o, purge(outbox.Filter{Topic: rig.Orders}))
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, outbox.OperationFailed, o.State, "a stopped one has an exact count")
}

func TestALimitIsNamedInsteadOfTheProcessors(t *testing.T) {
	slow := policy.Rate{PerSecond: 0.01, Burst: 1}
	perTenant := policy.Rate{PerSecond: 0.01, Burst: 1, PerTenant: true}
	for want, rate := range map[string]policy.Rate{
		"its tenant is limited to 0.01 per second (import), and its next turn is at": {},
		"its topic is limited to 0.01 per second":                                    slow,
		"a per-tenant limit": perTenant,
	} {
		db := rig.OpenGorm(t, rig.PostgresSchema(t), gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		r := &rig.Rig{TB: t, DB: db}
		last := r.Enqueue(5, outbox.Message{TenantID: "acme"})[4].ID
		r.Exec("UPDATE outbox SET due_at = due_at - interval '1 hour', created_at = created_at - interval '1 hour'")
		if rate == (policy.Rate{}) {
			require.NoError(t, outbox.SetRate(db, outbox.TenantRate{
				Topic: rig.Orders, TenantID: "acme", PerSecond: 0.01, Note: "import",
			}))
			require.Contains(t, page(t, db, "/"), "orders for acme</a> is limited to")
		}
		r.Processor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
			rig.Orders: {Transport: outbox.TransportFunc(rig.Accept), Rate: rate},
		}}).ProcessOnce(t.Context())
		text, err := outbox.Explain(db, last)
		require.NoError(t, err)
		require.Contains(t, text, want)
		require.NotContains(t, text, "may be behind")
	}
}
