package kafka_test

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// recreate deletes the topic orders and creates it again.
func recreate(t *testing.T, admin *kgo.Client) {
	t.Helper()
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("orders")}}
	removed, err := remove.RequestWith(t.Context(), admin)
	require.NoError(t, err)
	require.Zero(t, removed.Topics[0].ErrorCode)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{
		{Topic: "orders", NumPartitions: 3, ReplicationFactor: 1},
	}
	created, err := create.RequestWith(t.Context(), admin)
	require.NoError(t, err)
	require.Zero(t, created.Topics[0].ErrorCode)
}

// The client keeps the ID of the deleted topic. Purging the topic from it would restart its sequence
// numbers, and a broker could then drop new records as duplicates, including the application's own.
func TestARecreatedTopicNeedsANewClient(t *testing.T) {
	addr := startCluster(t).ListenAddrs()[0]
	old := newTransport(t, kafka.Config{Client: connect(t, addr, kgo.MetadataMinAge(10*time.Millisecond))})
	_, err := old.Send(t.Context(), order)
	require.NoError(t, err)
	recreate(t, connect(t, addr))

	_, err = old.Send(t.Context(), order)
	f := policy.FailureOf(err)
	require.Equal(t, "UNKNOWN_TOPIC_ID", f.Code)
	require.Equal(t, policy.Transient, policy.Classify(err))
	require.True(t, f.OutcomeUnknown)

	_, err = newTransport(t, kafka.Config{Client: connect(t, addr)}).Send(t.Context(), order)
	require.NoError(t, err)
}
