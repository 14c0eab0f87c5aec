package contract

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var deadLetterChecks = []check{
	{"commits once for each death", checkDeadLetter},
	{"skips what the application or an operator has ended", checkDeadLetterSkips},
	{"is retried alone, before retention", checkDeadLetterFails},
	{"is shared by processors", checkDeadLetterShared},
	{"starts when it is enabled", checkDeadLetterStart},
	{"continues after the clock is set back", checkDeadLetterClock},
}

// fallBack is a DeadLetter function that enqueues a message on the topic sms.
func fallBack(tx *gorm.DB, r outbox.Record) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "sms", Type: r.Type + " " + string(r.Status), Recipient: r.Recipient, Payload: r.Payload,
	})
	return err
}

// withDeadLetter configures a topic whose messages are all rejected, except for the type "fails",
// and a topic sms whose messages go to the returned recorder.
func withDeadLetter(
	handler func(*gorm.DB, outbox.Record) error,
) (outbox.ProcessorConfig, *outboxtest.Recorder) {
	sms := outboxtest.NewRecorder()
	cfg := configure(sms, "sms")
	cfg.Topics = map[string]outbox.TopicConfig{topic: {
		DeadLetter: handler,
		Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
			if d.Type == "fails" {
				return "", errTest
			}
			return "", &policy.Failure{Category: policy.CategoryTemplate}
		}),
		Before: func(_ context.Context, d outbox.Delivery) outbox.Decision {
			return outbox.Decision{Drop: d.Type == "dropped"}
		},
	}}
	return cfg, sms
}

// kill has the due messages die in a processor without a DeadLetter function.
func kill(t *testing.T, db *gorm.DB) {
	t.Helper()
	cfg, _ := withDeadLetter(nil)
	processAll(t, newProcessor(t, db, cfg))
}

func processAll(t *testing.T, p *outbox.Processor) {
	t.Helper()
	requireClean(t, p.ProcessAll(context.Background()))
}

func checkDeadLetter(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{MaxAttempts: 1, DeleteSent: true})
	cfg, sms := withDeadLetter(fallBack)
	p := newProcessor(t, db, cfg)
	late := mail("late")
	late.ExpiresAt = longAgo
	receipts := enqueue(t, db, mail("bad"), mail("fails"), late, mail("crashed"))
	change(t, db, leased(1, "created_at"), receipts[3].ID)
	processAll(t, p)
	want := []string{"bad rejected", "fails failed", "late expired", "crashed failed"}
	require.ElementsMatch(t, want, kinds(sms.Deliveries()))
	d := sms.Deliveries()[0]
	require.Equal(t, "ana@example.test", d.Recipient)
	require.Contains(t, string(d.Payload), "kind")
	processAll(t, newProcessor(t, db, cfg))
	require.Equal(t, 4, sms.Count())

	_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{Type: "bad", Many: true}})
	require.NoError(t, err)
	requireSummary(t, outbox.Summary{Claimed: 1, Rejected: 1}, p.ProcessOnce(context.Background()))
	require.Equal(t, []string{"bad rejected"}, kinds(deliverAll(t, db, "sms")))
}

func checkDeadLetterSkips(t *testing.T, db *gorm.DB) {
	install(t, db)
	cfg, sms := withDeadLetter(fallBack)
	p := newProcessor(t, db, cfg)
	replaced, redacted, other := update("price", 1), mail("redacted"), mail("other topic")
	replaced.IdempotencyKey, redacted.ExpiresAt = "v1", longAgo
	other.Topic, other.ExpiresAt = "sms", longAgo
	receipts := enqueue(t, db,
		mail("cancelled"), redacted, mail("dropped"), other, replaced, update("price", 2))
	cancel(t, db, receipts[0].ID)
	kill(t, db)
	_, err := outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{Type: "redacted", Many: true}})
	require.NoError(t, err)
	require.True(t, revise(t, db, receipts[5].ID, outbox.Revision{Payload: 3}))
	processAll(t, p)
	require.Equal(t, []string{"3"}, versions(sms.Deliveries()))
}

func checkDeadLetterFails(t *testing.T, db *gorm.DB) {
	install(t, db)
	var repaired atomic.Bool
	var calls atomic.Int32
	cfg, sms := withDeadLetter(func(tx *gorm.DB, r outbox.Record) error {
		calls.Add(1)
		if err := fallBack(tx, r); err != nil || repaired.Load() {
			return err
		}
		switch r.Type {
		case "errs":
			return errTest
		case "panics":
			panic("secret")
		case "exits":
			runtime.Goexit()
		}
		return nil
	})
	p := newProcessor(t, db, cfg)
	bad := ids(enqueue(t, db, mail("errs"), mail("panics"), mail("exits")))
	enqueue(t, db, mail("works"))
	kill(t, db)
	change(t, db, values{"created_at": longAgo, "dead_at": longAgo.Add(123 * time.Millisecond)})
	changeHandlers(t, db, values{"handled_until": longAgo.Add(-time.Hour)})
	retain := func() []int64 {
		_, err := outbox.ApplyRetention(t.Context(), db, outbox.Retention{Dead: time.Hour})
		require.NoError(t, err)
		found, err := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{Topic: topic, Many: true}})
		require.NoError(t, err)
		return recordIDs(found)
	}
	require.Len(t, retain(), 4)

	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1, DeadLetterErrors: 3}, p.ProcessAll(t.Context()))
	require.Equal(t, 3, p.Totals().DeadLetterErrors)
	processAll(t, newProcessor(t, db, cfg))
	require.Equal(t, []string{"works rejected"}, kinds(sms.Deliveries()))
	require.EqualValues(t, 4, calls.Load(), "all processors wait before they retry")
	require.ElementsMatch(t, bad, retain())

	repaired.Store(true)
	outboxtest.Elapse(t, db, time.Hour)
	processAll(t, p)
	require.Equal(t, 4, sms.Count())
	require.Empty(t, retain())
}

func changeHandlers(t *testing.T, db *gorm.DB, v values) {
	t.Helper()
	handlers := table.Plain(db).Table(table.Locate(db, outbox.Plugin{}).Table + "_handlers")
	require.NoError(t, handlers.Where("1 = 1").UpdateColumns(v.on(db)).Error)
}

func checkDeadLetterShared(t *testing.T, db *gorm.DB) {
	install(t, db)
	cfg, sms := withDeadLetter(fallBack)
	cfg.PollInterval = 10 * time.Millisecond
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	ms := mails(20)
	enqueue(t, db, ms[:10]...)
	for range 3 {
		running.Go(func() {
			p, err := outbox.NewProcessor(db, cfg)
			if assert.NoError(t, err) {
				assert.NoError(t, p.Run(ctx))
			}
		})
	}
	sms.WaitFor(t, 10)
	enqueue(t, db, ms[10:]...)
	sms.WaitFor(t, len(ms))
	stop()
	running.Wait()
	processAll(t, newProcessor(t, db, cfg))
	require.Len(t, records(t, db), 2*len(ms))
}

func checkDeadLetterStart(t *testing.T, db *gorm.DB) {
	install(t, db)
	die := func(kind string, ago time.Duration) {
		now, err := outbox.Plugin{}.Now(db)
		require.NoError(t, err)
		change(t, db, ended(outbox.StatusFailed, now.Add(-ago).UTC()), enqueue(t, db, mail(kind))[0].ID)
	}
	cfg, sms := withDeadLetter(fallBack)
	die("before it was enabled", 10*time.Minute)
	processAll(t, newProcessor(t, db, cfg))
	require.Zero(t, sms.Count())

	enqueue(t, db, mail("between two processors"))
	kill(t, db)
	processAll(t, newProcessor(t, db, cfg))
	require.Equal(t, []string{"between two processors rejected"}, kinds(sms.Deliveries()))

	changeHandlers(t, db, values{"handled_until": longAgo, "seen_at": longAgo})
	die("while it was removed", time.Hour)
	_, err := outbox.ApplyRetention(t.Context(), db, outbox.Retention{Dead: 5 * time.Minute})
	require.NoError(t, err)
	require.Len(t, records(t, db), 2, "retention waits for no handler that is gone")
	die("while it was removed", time.Hour)
	processAll(t, newProcessor(t, db, cfg))
	require.Equal(t, 1, sms.Count())
}

func checkDeadLetterClock(t *testing.T, db *gorm.DB) {
	install(t, db)
	cfg, sms := withDeadLetter(fallBack)
	processAll(t, newProcessor(t, db, cfg))
	changeHandlers(t, db, values{"handled_until": time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)})
	enqueue(t, db, mail("after the correction"))
	kill(t, db)
	for range 2 { // the first moves the position back
		processAll(t, newProcessor(t, db, cfg))
	}
	require.Equal(t, 1, sms.Count())
}
