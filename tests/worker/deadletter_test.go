package worker

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// rejectBad is a transport that accepts only the type "good".
func rejectBad(_ context.Context, d outbox.Delivery) (string, error) {
	if d.Type == "good" {
		return "", nil
	}
	return "", &policy.Failure{Category: policy.CategoryTemplate}
}

// emailInstead is a DeadLetter function.
func emailInstead(tx *gorm.DB, r outbox.Record) error {
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Type: r.Type})
	return err
}

func withDeadLetter(f func(*gorm.DB, outbox.Record) error) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{Topics: orders(outbox.TopicConfig{
		Transport: outbox.TransportFunc(rejectBad), DeadLetter: f,
	})}
}

// fallbacks returns the types of the messages that emailInstead has committed.
func fallbacks(t testing.TB, db *gorm.DB) (types []string) {
	t.Helper()
	require.NoError(t, db.Table("outbox").Where("topic = 'email'").Pluck("type", &types).Error)
	return types
}

func TestADeadLetterFunctionThatHangsIsPostponed(t *testing.T) {
	t.Parallel()
	for name, heeds := range map[string]bool{"heeds its context": true, "ignores it": false} {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				var repaired atomic.Bool
				release, late := make(chan struct{}), make(chan error, 10)
				p := r.Processor(r.Open(), withDeadLetter(func(tx *gorm.DB, d outbox.Record) error {
					if err := emailInstead(tx, d); err != nil || d.Type != "hangs" || repaired.Load() {
						return err
					}
					if heeds {
						<-tx.Statement.Context.Done()
					} else {
						<-release
					}
					late <- emailInstead(tx.WithContext(context.Background()), d)
					return nil
				}))
				r.Enqueue(cap(late), outbox.Message{Type: "hangs", OrderingKey: "first"})
				r.Enqueue(1, outbox.Message{Type: "works", OrderingKey: "first"})
				require.Zero(t, p.ProcessAll(t.Context()).Errors)
				close(release)
				for range cap(late) {
					if err := rig.Wait(r, "the function's end", late); !heeds {
						require.Error(t, err, "its transaction is over")
					}
				}
				require.Equal(t, []string{"works"}, fallbacks(t, r.DB))
				require.Equal(t, cap(late), r.Count("dead_retry_at IS NOT NULL"))

				repaired.Store(true)
				r.Exec("UPDATE outbox SET dead_retry_at = NULL")
				require.Zero(t, p.ProcessAll(t.Context()).Errors)
				require.Len(t, fallbacks(t, r.DB), cap(late)+1)
			})
		})
	}
}

// The transaction of a function that has timed out locks its record until the rollback arrives. The
// record must be postponed all the same, or every poll would spend another Timeout on it.
func TestADeadLetterFunctionIsPostponedAfterASlowRollback(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	const lock = "SELECT pg_advisory_xact_lock(1)"
	cfg := withDeadLetter(func(tx *gorm.DB, _ outbox.Record) error {
		return tx.WithContext(context.Background()).Exec(lock).Error
	})
	cfg.Timeout = time.Second
	p := r.Processor(r.Open(), cfg)
	r.Enqueue(1, outbox.Message{})
	r.Exec("UPDATE outbox SET status = 'failed', dead_at = now()")
	obstacle := rig.Begin(t, r.DB)
	rig.Exec(t, obstacle, lock)
	round := r.Round(t.Context(), p)
	r.Await("the processor waits for the rollback, or has given up", func() bool {
		return len(round) > 0 || rig.Scalar[int](t, r.DB, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event = 'transactionid'`) > 0
	})
	require.NoError(t, obstacle.Rollback().Error)
	require.Zero(t, rig.Wait(r, "the round", round).Errors)
	require.Equal(t, 1, r.Count("dead_retry_at IS NOT NULL AND dead_handled_at IS NULL"))
}

func TestTheLogOfAFailedDeadLetterFunctionIsNotPrivate(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	cfg := withDeadLetter(func(tx *gorm.DB, d outbox.Record) error {
		text := d.Recipient + string(d.Payload)
		switch d.Type {
		case "panics":
			panic(text)
		case "queries":
			return tx.Exec("SELECT CAST(CAST(? AS text) AS int)", text).Error
		}
		return errors.New(text)
	})
	var log bytes.Buffer
	cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	p := r.Processor(r.Open(), cfg)
	for _, kind := range []string{"panics", "queries", "errs"} {
		r.Enqueue(1, outbox.Message{Type: kind, Recipient: "secret", Payload: "secret"})
	}
	require.Zero(t, p.ProcessOnce(t.Context()).Errors)
	require.GreaterOrEqual(t, strings.Count(log.String(), "dead-letter handler failed"), 3)
	require.Contains(t, log.String(), "error=panic")
	require.Contains(t, log.String(), "error=22P02")
	require.NotContains(t, log.String(), "secret")
}

func TestALockedDeadRecordIsHandledLater(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) *rig.Rig{
		"postgres": rig.New, "mariadb": rig.NewMariaDB,
	} {
		t.Run(name, func(t *testing.T) {
			r := open(t)
			p := r.Processor(r.DB, withDeadLetter(emailInstead))
			locked := r.Enqueue(1, outbox.Message{Type: "locked"})[0].ID
			r.Enqueue(1, outbox.Message{Type: "free"})
			require.Equal(t, 2, r.Processor(r.DB, withDeadLetter(nil)).ProcessAll(t.Context()).Rejected)
			// So old that only the locked record keeps the topic's position from passing it.
			r.Exec("UPDATE outbox SET dead_at = '2020-01-02'")
			r.Exec("UPDATE outbox_handlers SET handled_until = '2019-12-01'")

			lock := rig.Begin(t, r.DB)
			rig.Scalar[int64](t, lock, "SELECT id FROM outbox WHERE id = ? FOR UPDATE", locked)
			require.Zero(t, p.ProcessAll(t.Context()).Errors)
			require.Equal(t, []string{"free"}, fallbacks(t, r.DB))
			require.NoError(t, lock.Rollback().Error)
			require.Zero(t, p.ProcessAll(t.Context()).Errors)
			require.ElementsMatch(t, []string{"free", "locked"}, fallbacks(t, r.DB))
		})
	}
}

func TestADeathThatCommitsLateIsHandledByTheNextSweep(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		cfg := withDeadLetter(emailInstead)
		cfg.PollInterval = 10 * time.Second
		p := r.Processor(r.Open(), cfg)
		r.Exec("UPDATE outbox_handlers SET handled_until = now() - interval '1 day'")
		r.Enqueue(1, outbox.Message{Type: "late", Delay: time.Hour})
		r.Start(p)
		rig.Pass(15 * time.Second) // the first sweep is over
		r.Exec("UPDATE outbox SET status = 'failed', dead_at = now() - interval '30 minutes'")
		rig.Pass(30 * time.Second)
		require.Empty(t, fallbacks(t, r.DB), "a poll reads only recent deaths")
		rig.Pass(40 * time.Second)
		require.Equal(t, []string{"late"}, fallbacks(t, r.DB))
	})
}

func TestDeadLetterWritesToTheDatabaseOfItsRecordInAFleet(t *testing.T) {
	t.Parallel()
	rigs := map[string]*rig.Rig{"EU": rig.New(t), "US": rig.New(t)}
	for name, r := range rigs {
		r.Enqueue(1, outbox.Message{Type: name})
	}
	fleet := &outbox.Fleet{
		List: func(context.Context) ([]string, error) { return []string{"EU", "US"}, nil },
		Open: func(_ context.Context, name string) (*gorm.DB, error) {
			db, err := gorm.Open(postgres.Open(rigs[name].DSN), &gorm.Config{})
			if err != nil {
				return nil, err
			}
			return db, db.Use(outbox.Plugin{})
		},
		Processor: withDeadLetter(emailInstead),
	}
	fleet.Processor.PollInterval = rig.Tick
	fleet.Processor.Logger = slog.New(slog.DiscardHandler)
	ctx, end := context.WithCancel(t.Context())
	defer end()
	ended := make(chan error, 1)
	go func() { ended <- fleet.Run(ctx) }()
	for _, r := range rigs {
		r.Await("the fallback", func() bool { return len(fallbacks(t, r.DB)) > 0 })
	}
	end()
	require.NoError(t, rig.Wait(t, "the end of Run", ended))
	for name, r := range rigs {
		require.Equal(t, []string{name}, fallbacks(t, r.DB))
	}
}

func TestDeadLetterIsCalledForEachDeadMessageOfABatch(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	topic := batched(t, outbox.BatchConfig{Size: 10, Keyed: true},
		func(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			results := make([]outbox.BatchResult, len(ds))
			for i, d := range ds {
				_, results[i].Err = rejectBad(ctx, d)
			}
			return results, nil
		})
	topic.DeadLetter = emailInstead
	for _, kind := range []string{"one", "good", "two", "good"} {
		r.Enqueue(1, outbox.Message{Type: kind})
	}
	s := r.Processor(r.Open(), outbox.ProcessorConfig{Topics: orders(topic)}).ProcessAll(t.Context())
	require.Equal(t, outbox.Summary{Claimed: 4, Sent: 2, Rejected: 2}, rig.Counts(s))
	require.ElementsMatch(t, []string{"one", "two"}, fallbacks(t, r.DB))
}

func TestDeadLetterCanUnblockItsKey(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		r := &rig.Rig{TB: t, DB: db}
		p := r.Processor(db, outbox.ProcessorConfig{Topics: orders(outbox.TopicConfig{
			Transport: outbox.TransportFunc(rejectBad), OnDead: outbox.OnDeadBlock,
			DeadLetter: func(tx *gorm.DB, d outbox.Record) error {
				_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{d.ID}, BlocksKey: true})
				return errors.Join(err, emailInstead(tx, d))
			},
		})})
		for _, kind := range []string{"bad", "good"} {
			r.Enqueue(1, outbox.Message{Type: kind, OrderingKey: "order:1"})
		}
		s := p.ProcessAll(t.Context())
		require.Zero(t, s.Errors)
		require.Equal(t, 1, s.Sent)
		require.Equal(t, outbox.StatusCancelled, r.Records()[0].Status)
		require.Equal(t, []string{"bad"}, fallbacks(t, db))
	})
}
