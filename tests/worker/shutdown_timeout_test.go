package worker

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

const (
	stopTimeout = 5 * time.Second
	stopMargin  = 2 * time.Second
)

// stoppables are the calls to which StopTimeout applies. Run has no Summary of its own.
var stoppables = map[string]func(*outbox.Processor, context.Context) outbox.Summary{
	"ProcessAll": (*outbox.Processor).ProcessAll, "ProcessOnce": (*outbox.Processor).ProcessOnce,
	"Run": func(p *outbox.Processor, ctx context.Context) outbox.Summary {
		_ = p.Run(ctx) // always nil
		return p.Totals()
	},
}

// stopWhen ends the context of call once entered receives, and returns how long call then takes.
func stopWhen[T any](t *testing.T, entered <-chan struct{}, call func(context.Context) T) (T, time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan T, 1)
	go func() { result <- call(ctx) }()
	<-entered
	synctest.Wait()
	began := time.Now()
	cancel()
	return <-result, time.Since(began)
}

// hangs returns a transport that waits for its context, and signals that it has been called.
func hangs(entered chan<- struct{}) outbox.TransportFunc {
	return func(ctx context.Context, _ outbox.Delivery) (string, error) {
		select {
		case entered <- struct{}{}:
		default:
		}
		<-ctx.Done()
		return "", ctx.Err()
	}
}

func TestAProcessExitsAfterSIGTERMAndLeavesNoLease(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) *rig.Rig{
		"PostgreSQL": rig.New,
		"MySQL": func(t testing.TB) *rig.Rig {
			r := &rig.Rig{TB: t, DSN: rig.MySQLDSN(t)}
			r.DB = rig.OpenGorm(t, mysql.Open(r.DSN), gorm.Config{})
			require.NoError(t, r.DB.Use(r.Plugin))
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const senders, quick, backlog = 4, 50, 200
			r := open(t)
			r.Enqueue(quick, outbox.Message{Type: "quick"}) // these make the worker claim ahead
			r.Enqueue(backlog, outbox.Message{Type: "hangs", MaxAttempts: 1})
			j := rig.NewJournal(t)
			process := startWorker(r, workerConfig{
				Journal: j.Path(), Owner: "web-1", Concurrency: senders, HangType: "hangs", Work: time.Microsecond,
				Lease: 2 * time.Hour, Timeout: time.Hour, StopTimeout: 200 * time.Millisecond,
			})
			r.Await("all senders hang", func() bool {
				return len(j.Begun(t)) == quick+senders && r.Count("status = 'sent'") == quick
			})
			t.Logf("%d messages are leased", r.Count("status = 'processing'"))

			require.NoError(t, process.cmd.Process.Signal(syscall.SIGTERM))

			require.NoError(t, rig.Wait(r, "the exit of the process", process.ended))
			require.Zero(t, r.Count("status = 'processing' OR lease_token IS NOT NULL"))
			require.Equal(t, senders, r.Count("status = 'failed' AND last_error_code = 'stopped'"))
			require.Equal(t, backlog-senders, r.Count("status = 'pending' AND attempts = 0 AND unknown_since IS NULL"))
		})
	}
}

func TestStopTimeoutCancelsTheAttempts(t *testing.T) {
	t.Parallel()
	for name, call := range stoppables {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				first := r.Enqueue(3, outbox.Message{OrderingKey: "order-1"})[0]
				entered := make(chan struct{}, 1)
				p := r.Processor(r.DB, outbox.ProcessorConfig{
					StopTimeout: stopTimeout,
					Topics: map[string]outbox.TopicConfig{
						rig.Orders: {Transport: hangs(entered), Breaker: policy.Breaker{Failures: 1}},
					},
				})

				s, took := stopWhen(t, entered, func(ctx context.Context) outbox.Summary { return call(p, ctx) })

				require.InDelta(t, stopTimeout, took, float64(10*time.Millisecond))
				require.NoError(t, s.Err())
				require.Equal(t, 1, s.Retried)
				require.Equal(t, 2, r.Count("status = 'pending' AND attempts = 0"))
				require.Equal(t, 1, r.Count("status = 'pending' AND attempts = 1 AND unknown_since IS NOT NULL"))
				lanes, err := outbox.Lanes(r.DB)
				require.NoError(t, err)
				require.Empty(t, lanes)
				why, err := outbox.Explain(r.DB, first.ID)
				require.NoError(t, err)
				require.Contains(t, why, "last error: timeout/stopped (cancelled because the processor was shutting down)")
			})
		})
	}
}

func TestAStoppedKeyedCallIsRepeatedWhole(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		r.Enqueue(3, outbox.Message{})
		entered := make(chan struct{}, 1)
		var keys []string
		transport, err := outbox.Batch(outbox.BatchConfig{Size: 10, Keyed: true},
			func(ctx context.Context, ds []outbox.Delivery) (_ []outbox.BatchResult, err error) {
				if keys = append(keys, outbox.BatchKey(ds)); len(keys) == 1 {
					_, err = hangs(entered)(ctx, ds[0])
				}
				return make([]outbox.BatchResult, len(ds)), err
			})
		require.NoError(t, err)
		p := r.Processor(r.DB, outbox.ProcessorConfig{
			StopTimeout: stopTimeout, Concurrency: 1, Transports: map[string]outbox.Transport{rig.Orders: transport},
		})
		stopWhen(t, entered, p.ProcessAll)
		r.Enqueue(2, outbox.Message{})
		r.MakeDue()

		require.Equal(t, 5, p.ProcessAll(t.Context()).Sent)
		require.Len(t, keys, 3)
		require.Contains(t, keys[1:], keys[0])
	})
}

func TestStopTimeoutRollsBackADeadLetterCall(t *testing.T) {
	t.Parallel()
	for name, call := range stoppables {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				r.Exec("CREATE TABLE notes (id bigint)")
				entered := make(chan struct{}, 1)
				var calls atomic.Int64
				p := r.Processor(r.DB, outbox.ProcessorConfig{
					StopTimeout: stopTimeout,
					Topics: map[string]outbox.TopicConfig{rig.Orders: {
						Transport: outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
							return "", &policy.Failure{Category: policy.CategoryRejected}
						}),
						DeadLetter: func(tx *gorm.DB, dead outbox.Record) error {
							err := tx.Exec("INSERT INTO notes VALUES (?)", dead.ID).Error
							if calls.Add(1) == 1 {
								entered <- struct{}{}
								<-tx.Statement.Context.Done()
							}
							return err
						},
					}},
				})
				r.Enqueue(1, outbox.Message{})

				s, took := stopWhen(t, entered, func(ctx context.Context) outbox.Summary { return call(p, ctx) })

				require.InDelta(t, stopTimeout, took, float64(10*time.Millisecond))
				require.NoError(t, s.Err())
				require.Equal(t, 1, s.DeadLetterErrors)
				require.Zero(t, rig.Count(t, r.DB, "notes"))
				r.Await("the call is repeated", func() bool {
					p.ProcessAll(t.Context())
					return rig.Count(t, r.DB, "notes") == 1
				})
				require.EqualValues(t, 2, calls.Load())
			})
		})
	}
}

// block makes all statements on db wait, by taking its only connection.
func block(t *testing.T, db *gorm.DB) (unblock func()) {
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	conn, err := pool.Conn(t.Context())
	require.NoError(t, err)
	return func() { require.NoError(t, conn.Close()) }
}

func TestAStopDoesNotWaitForADatabaseThatHangs(t *testing.T) {
	t.Parallel()
	for name, call := range stoppables {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				r.Enqueue(1, outbox.Message{})
				db, entered := r.Open(), make(chan struct{}, 1)
				var unblock func()
				var log strings.Builder
				p := r.Processor(db, outbox.ProcessorConfig{
					StopTimeout: stopTimeout,
					Logger:      slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})),
					Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
						unblock = block(t, db)
						entered <- struct{}{}
						return "", nil
					}),
				})

				s, took := stopWhen(t, entered, func(ctx context.Context) outbox.Summary { return call(p, ctx) })

				require.Equal(t, stopTimeout+stopMargin, took)
				require.Contains(t, log.String(), "outlasted StopTimeout")
				if name != "Run" {
					require.ErrorContains(t, s.Err(), "stop_timeout")
					require.Equal(t, name == "ProcessAll", s.Stopped == outbox.StoppedByDatabase)
				}
				unblock()
				rig.Pass(time.Minute)
				require.Equal(t, 1, r.Count("status = 'sent'"), "the outcome is recorded in the background")
			})
		})
	}
}

func TestAFleetStopsWhileItsDatabasesHang(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		r.Enqueue(1, outbox.Message{})
		databases := map[string]*gorm.DB{"sending": r.Open(), "starting": r.Open()}
		defer block(t, databases["starting"])()
		entered := make(chan struct{}, 1)
		var unblock func()
		fleet := &outbox.Fleet{
			List: func(context.Context) ([]string, error) { return []string{"sending", "starting"}, nil },
			Open: func(_ context.Context, name string) (*gorm.DB, error) { return databases[name], nil },
			Processor: outbox.ProcessorConfig{
				StopTimeout: stopTimeout, Logger: slog.New(slog.DiscardHandler),
				Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
					unblock = block(t, databases["sending"])
					entered <- struct{}{}
					return "", nil
				}),
			},
		}

		err, took := stopWhen(t, entered, fleet.Run)

		require.NoError(t, err)
		require.Equal(t, stopTimeout+stopMargin, took)
		unblock()
		rig.Pass(time.Minute)
		require.Equal(t, 1, r.Count("status = 'processing'"), "the closed pool has lost the outcome")
	})
}

func TestANegativeStopTimeoutIsRefused(t *testing.T) {
	t.Parallel()
	_, err := outbox.NewProcessor(rig.New(t).DB, outbox.ProcessorConfig{
		Transports: rig.Only(rig.Accept), StopTimeout: -time.Second,
	})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "StopTimeout")
}
