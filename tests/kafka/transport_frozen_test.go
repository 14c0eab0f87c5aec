//go:build kafka && unix

package kafka_test

import (
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// The Timeout is no longer than the client waits for a broker.
func TestTransportStartsWhileItsFirstSeedIsFrozen(t *testing.T) {
	topic := ownTopic(t, kafkatest.Topic{Replicas: []int32{1, 2}})
	r := rig.New(t)
	r.Enqueue(20, outbox.Message{Topic: topic, Type: "placed"})
	require.NoError(t, syscall.Kill(cluster(t).PID(0), syscall.SIGSTOP))
	defer killBroker(t, 0)

	defer r.Start(r.Processor(r.DB, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{topic: transportOn(t, newClient(t))},
		Timeout:    10 * time.Second, PollInterval: 100 * time.Millisecond,
		Backoff: policy.Backoff{Base: time.Second, Max: time.Second},
		Logger:  slog.New(slog.DiscardHandler),
	}))()
	awaitSlowly(t, "delivery", func() bool { return r.Count("sent_at IS NULL") == 0 })
}
