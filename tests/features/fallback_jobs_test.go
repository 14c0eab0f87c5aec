package features

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

type deadLetter = func(*gorm.DB, outbox.Record) error

func broken(*gorm.DB, outbox.Record) error { return errors.New("broken") }

func sendSMS(tx *gorm.DB, _ outbox.Record) error {
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: "sms"})
	return err
}

func taking(d time.Duration, f deadLetter) deadLetter {
	return func(tx *gorm.DB, r outbox.Record) error {
		rig.Pass(d)
		return f(tx, r)
	}
}

// withFallbacks returns a processor that delivers SMS, and rejects the messages of two other topics.
func withFallbacks(r *rig.Rig, newsletter, whatsApp deadLetter) *outbox.Processor {
	return r.Processor(r.Open(), outbox.ProcessorConfig{
		PollInterval: time.Second,
		Topics: map[string]outbox.TopicConfig{
			"newsletter": {Transport: refuse, DeadLetter: newsletter},
			"whatsapp":   {Transport: refuse, DeadLetter: whatsApp},
			"sms":        {Transport: outbox.TransportFunc(rig.Accept)},
		},
	})
}

func startJob(ctx context.Context, p *outbox.Processor) <-chan outbox.Summary {
	summary := make(chan outbox.Summary, 1)
	go func() { summary <- p.ProcessAll(ctx) }()
	return summary
}

// makeRetriesDue ends the pauses after failed calls, which follow the database's real clock.
func makeRetriesDue(r *rig.Rig) {
	r.Exec("UPDATE outbox SET dead_retry_at = now() WHERE dead_retry_at > now()")
}

// A scheduler that skips runs while one is active depends on that run for every new message.
func TestProcessAllDeliversDuringABacklogOfDeadLetters(t *testing.T) {
	works := func(*gorm.DB, outbox.Record) error { return nil }
	for name, f := range map[string]deadLetter{"slow": works, "failing": broken} {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				p := withFallbacks(r, taking(4*time.Second, f), sendSMS)
				r.Enqueue(4, outbox.Message{Topic: "newsletter"})
				summary := startJob(t.Context(), p)

				rig.Pass(1500 * time.Millisecond)
				r.Enqueue(1, outbox.Message{Topic: "sms"})
				rig.Pass(time.Second)
				assert.Equal(t, 1, r.Count("status = 'sent'"), "a new message takes one poll")
				r.Enqueue(1, outbox.Message{Topic: "whatsapp"})
				rig.Pass(3 * time.Second)
				assert.Equal(t, 2, r.Count("status = 'sent'"), "another topic's fallback takes three")

				s := <-summary
				require.Equal(t, 2, s.Sent)
				require.Equal(t, 5, s.Rejected)
				require.Empty(t, s.Stopped)
				require.Equal(t, name == "failing", s.DeadLetterErrors > 0)
			})
		})
	}
}

// The function always fails, and each record is due again before the others have had their calls.
// If every run then made calls of its own, runs would start faster than they end.
func TestOverlappingRunsShareTheCallsOfADeadLetterFunction(t *testing.T) {
	const records = 4
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		var active, failures atomic.Int64
		p := r.Processor(r.Open(), outbox.ProcessorConfig{
			PollInterval: time.Minute,
			Topics: map[string]outbox.TopicConfig{rig.Orders: {
				Transport: refuse,
				DeadLetter: func(*gorm.DB, outbox.Record) error {
					assert.EqualValues(t, 1, active.Add(1), "calls at a time")
					defer active.Add(-1)
					rig.Pass(time.Second)
					makeRetriesDue(r)
					return errors.New("broken")
				},
			}},
		})
		r.Enqueue(records, outbox.Message{})
		var runs sync.WaitGroup
		for range 3 {
			runs.Go(func() { failures.Add(int64(p.ProcessAll(t.Context()).DeadLetterErrors)) })
			rig.Pass(200 * time.Millisecond)
		}
		runs.Wait()
		require.EqualValues(t, records, failures.Load())
	})
}

// The WhatsApp message dies after ProcessAll has looked for dead letters, and its function is slow.
func TestProcessAllFallsBackForALateRejection(t *testing.T) {
	for _, calls := range []int{2, 5} { // the fallback starts after the last of them, or before
		rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
			p := withFallbacks(r, taking(700*time.Millisecond, broken), taking(10*time.Second, sendSMS))
			r.Enqueue(calls, outbox.Message{Topic: "newsletter"})
			summary := startJob(t.Context(), p)
			rig.Pass(500 * time.Millisecond)
			r.Enqueue(1, outbox.Message{Topic: "whatsapp"})
			rig.Pass(5 * time.Second)
			r.Enqueue(1, outbox.Message{Topic: "sms"})
			rig.Pass(2 * time.Second)
			assert.Equal(t, 1, r.Count("status = 'sent'"), "while the fallback runs")
			require.Equal(t, 2, (<-summary).Sent)
		})
	}
}

// Retries are always due, and the fallbacks for another processor's rejections keep succeeding.
func TestProcessAllEndsBesideAFunctionThatKeepsFailing(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		p := withFallbacks(r, taking(time.Second, broken), sendSMS)
		other := r.Processor(r.Open(), outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"whatsapp": refuse},
		})
		r.Enqueue(4, outbox.Message{Topic: "newsletter"})
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		summary := startJob(ctx, p)
		for rig.Pass(500 * time.Millisecond); len(summary) == 0; rig.Pass(time.Second) {
			makeRetriesDue(r)
			r.Enqueue(1, outbox.Message{Topic: "whatsapp"})
			assert.Equal(t, 1, other.ProcessOnce(t.Context()).Rejected)
		}
		require.Empty(t, (<-summary).Stopped)
	})
}

// Each sweep retries the failed calls, and so lasts until more messages have died.
func TestProcessAllEndsAlthoughMessagesDieDuringEverySweep(t *testing.T) {
	for _, topic := range []string{"newsletter", "whatsapp"} {
		t.Run(topic, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				p := withFallbacks(r, taking(time.Second, broken), sendSMS)
				r.Enqueue(6, outbox.Message{Topic: "newsletter"})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				summary := startJob(ctx, p)
				for rig.Pass(500 * time.Millisecond); len(summary) == 0; rig.Pass(2 * time.Second) {
					makeRetriesDue(r)
					r.Enqueue(1, outbox.Message{Topic: topic})
				}
				s := <-summary
				require.Empty(t, s.Stopped)
				require.GreaterOrEqual(t, s.DeadLetterErrors, 6)
			})
		})
	}
}

func TestProcessAllSaysThatItsContextLeftDeadLetters(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		p := withFallbacks(r, taking(400*time.Millisecond, broken), sendSMS)
		r.Enqueue(4, outbox.Message{Topic: "newsletter"})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		require.Equal(t, outbox.StoppedByContext, p.ProcessAll(ctx).Stopped)
	})
}

// SQLite has no queue of writers: they try again every 100 ms until their busy timeout. The test
// does that itself, in virtual time.
func TestDeadLettersLetTheApplicationWriteToSQLite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dsn := strings.Replace(rig.SQLiteDSN(t.TempDir()+"/app.db"), "timeout(20000)", "timeout(0)", 1)
		db := rig.OpenGorm(t, sqlite.Open(dsn), gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
			PollInterval: time.Second,
			Topics: map[string]outbox.TopicConfig{
				"newsletter": {Transport: refuse, DeadLetter: taking(40*time.Millisecond, sendSMS)},
			},
		})
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "newsletter"}}, 30)...)
		app := rig.OpenGorm(t, sqlite.Open(dsn), gorm.Config{})
		rig.Exec(t, app, "CREATE TABLE orders (id integer)")

		summary := startJob(t.Context(), p)
		var orders int64
		for range 10 {
			rig.Pass(101 * time.Millisecond)
			orders += app.Exec("INSERT INTO orders VALUES (1)").RowsAffected
		}
		assert.Empty(t, summary, "the backlog outlasts the writes")
		assert.Greater(t, orders, int64(5))
		require.Equal(t, "claimed 30, rejected 30", (<-summary).String())
	})
}
