package kafka_test

import (
	"testing"

	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestTheGuide sets the transport up as docs/kafka.md does.
func TestTheGuide(t *testing.T) {
	check := func(err error) { t.Helper(); require.NoError(t, err) }
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	check(err)
	defer cluster.Close()
	addr := cluster.ListenAddrs()[0]

	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	check(err)
	defer client.Close()
	transport, err := kafka.New(kafka.Config{Client: client})
	check(err)

	_, err = transport.Send(t.Context(), order)
	check(err)
	require.EqualValues(t, 1, cluster.PartitionInfos("orders")[0].HighWatermark)
}
