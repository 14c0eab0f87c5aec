package examples

import (
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// requireBreaker lets a transport refuse 40 messages, and checks whether that opens the breaker. If
// so, they must be sent as soon as the provider has recovered and the cooldown has ended.
func requireBreaker(r *rig.Rig, transport outbox.Transport, opens bool, heal func()) {
	r.Helper()
	processor := r.Processor(r.DB, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		rig.Orders: {Transport: transport, Concurrency: 1, Breaker: policy.Breaker{Failures: 3, Cooldown: time.Hour}},
	}})
	r.Enqueue(40, outbox.Message{})
	summary := processor.ProcessAll(r.Context())
	require.Zero(r, summary.Sent)
	require.Equal(r, opens, summary.Stopped == outbox.StoppedByHold, summary)

	heal()
	if opens {
		r.MakeDue()
		require.Equal(r, 40, processor.ProcessAll(r.Context()).Sent)
	}
	r.Enqueue(1, outbox.Message{Type: "good"})
	processor.ProcessAll(r.Context())
	require.Equal(r, 1, r.Count("type = 'good' AND status = 'sent'"))
}
