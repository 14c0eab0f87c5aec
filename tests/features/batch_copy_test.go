package features

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheCallsOfASplitBatchGetUnchangedMessages(t *testing.T) {
	r := rig.New(t)
	bad := r.Enqueue(4, outbox.Message{
		Topic: "orders", Payload: 7, Headers: map[string]string{"queue": "eu"},
	})[0].ID
	send := func(_ context.Context, ds []outbox.Delivery) (_ []outbox.BatchResult, err error) {
		for _, d := range ds {
			assert.Equal(t, "eu", d.Headers["queue"])
			assert.Equal(t, "7", string(d.Payload))
			delete(d.Headers, "queue")
			clear(d.Payload)
			if d.ID == bad {
				err = &policy.Failure{Category: policy.CategoryRejected}
			}
		}
		return make([]outbox.BatchResult, len(ds)), err
	}
	transport, err := outbox.Batch(outbox.BatchConfig{Size: 4}, send)
	require.NoError(t, err)
	p := r.Processor(r.DB, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"orders": transport},
	})
	require.Equal(t, 3, p.ProcessAll(t.Context()).Sent)
}
