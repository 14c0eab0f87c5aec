package worker

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// The process is busy all the time, so every look follows a nudge and none a pause. Whether the
// first one does is up to a select, hence the repeats.
func TestTheFirstOrderingKeyOfABusyProcessDoesNotWaitForThePoll(t *testing.T) {
	rig.Long(t, "thousands of transactions")
	for range 5 {
		firstKeyOfABusyProcess(t)
	}
}

func firstKeyOfABusyProcess(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		topic := batched(t, outbox.BatchConfig{Size: 100, Wait: 20 * time.Millisecond},
			func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
				return make([]outbox.BatchResult, len(ds)), nil
			})
		defer r.Start(r.Processor(r.DB, outbox.ProcessorConfig{
			PollInterval: time.Hour, Topics: orders(topic),
		}))()
		busy := func(d time.Duration) {
			for range d / (3 * time.Millisecond) {
				r.Enqueue(1, outbox.Message{})
				rig.Pass(3 * time.Millisecond)
			}
		}
		rig.Pass(time.Minute)
		busy(300 * time.Millisecond)
		r.Enqueue(1, outbox.Message{OrderingKey: "first"})
		busy(time.Second)
		require.Equal(t, 1, r.Count("ordering_key = 'first' AND status = 'sent'"))
	})
}
