package features

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A scheduler that skips runs while one is active depends on that run for every new message.
func TestProcessAllDeliversDuringABacklogOfDeadLetters(t *testing.T) {
	for name, result := range map[string]error{"slow": nil, "failing": errors.New("broken")} {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				arrived := make(chan struct{}, 2)
				sms := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
					arrived <- struct{}{}
					return "", nil
				})
				p := r.Processor(r.Open(), outbox.ProcessorConfig{
					PollInterval: time.Second,
					Topics: map[string]outbox.TopicConfig{
						"newsletter": {Transport: refuse, DeadLetter: func(*gorm.DB, outbox.Record) error {
							rig.Pass(4 * time.Second)
							return result
						}},
						"whatsapp": {Transport: refuse, DeadLetter: func(tx *gorm.DB, _ outbox.Record) error {
							_, err := outbox.Enqueue(tx, outbox.Message{Topic: "sms"})
							return err
						}},
						"sms": {Transport: sms},
					},
				})
				r.Enqueue(4, outbox.Message{Topic: "newsletter"})
				summary := make(chan outbox.Summary, 1)
				go func() { summary <- p.ProcessAll(t.Context()) }()

				rig.Pass(1500 * time.Millisecond)
				r.Enqueue(1, outbox.Message{Topic: "sms"})
				rig.Pass(time.Second)
				assert.Len(t, arrived, 1, "a new message takes one poll")
				r.Enqueue(1, outbox.Message{Topic: "whatsapp"})
				rig.Pass(3 * time.Second)
				assert.Len(t, arrived, 2, "another topic's fallback takes three")

				s := <-summary
				require.Equal(t, 2, s.Sent)
				require.Equal(t, 5, s.Rejected)
				require.Empty(t, s.Stopped)
				require.Equal(t, result != nil, s.DeadLetterErrors > 0)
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
					// The database's clock does not follow the virtual one.
					r.Exec("UPDATE outbox SET dead_retry_at = now() WHERE dead_retry_at > now()")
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
