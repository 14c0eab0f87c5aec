package mix

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// fewAttempts is the MaxAttempts of the messages that reach their last attempt.
const fewAttempts = 4

// retryInEveryRun makes fewAttempts runs of a scheduler, in which some processors take turns. Each
// run has a new receipt, and retries 50 messages: a newsletter with two password resets where no
// early sample is taken. A few of them have attempts left at the end.
func retryInEveryRun(t *testing.T, db *gorm.DB, transport outbox.Transport, processors int, every time.Duration) {
	ms := newsletter(false, 1, 2)[:50]
	for i := range 45 {
		ms[i].MaxAttempts = fewAttempts
	}
	rig.Enqueue(t, db, ms...)
	ps := make([]*outbox.Processor, processors)
	for i := range ps {
		var err error
		ps[i], err = outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{topic: transport},
			Backoff:    policy.Backoff{Base: 3 * time.Second, Max: 3 * time.Second},
			Logger:     slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
	}
	for run := range fewAttempts {
		require.Zero(t, ps[run%processors].ProcessAll(t.Context()).Errors)
		time.Sleep(every)
		rig.Enqueue(t, db, outbox.Message{Topic: topic, Type: "receipt"})
	}
}

// No processor learns of a success between two attempts: the counts by minute are too coarse.
func TestAShortBackoffLetsNoGoodMessageDie(t *testing.T) {
	for name, c := range map[string]struct {
		processors int
		every      time.Duration
	}{"a new job each minute": {fewAttempts, time.Minute}, "two replicas": {2, 5 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			onEachEngine(t, config{}, func(t *testing.T, db *gorm.DB) {
				retryInEveryRun(t, db, newsletterFails(t), c.processors, c.every)
				const sent = "SELECT count(*) FROM outbox WHERE type = 'reset' AND status = 'sent'"
				require.Equal(t, 2, rig.Scalar[int](t, db, sent))
			})
		})
	}
}

// Every response is lost, so each call may deliver another copy of its messages.
func TestALastAttemptInAnOutageSendsEachMessageOnce(t *testing.T) {
	onEachEngine(t, config{}, func(t *testing.T, db *gorm.DB) {
		var calls, lastCopies atomic.Int64
		down, err := outbox.Batch(outbox.BatchConfig{Size: 100},
			func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
				if ds[0].Attempt == ds[0].MaxAttempts {
					lastCopies.Add(int64(len(ds)))
				} else {
					calls.Add(1)
				}
				return nil, errLost
			})
		require.NoError(t, err)
		retryInEveryRun(t, db, down, fewAttempts, time.Minute)
		require.EqualValues(t, 45, lastCopies.Load())
		require.LessOrEqual(t, int(calls.Load()), 2*fewAttempts, "the other messages still share calls")
	})
}
