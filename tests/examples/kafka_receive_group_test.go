package examples

import (
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/kafkagroup"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tests/kafka runs the same scenario on real brokers. Only there does it include kafka-go members,
// with which kfake can hang, and aborted records, which kfake can deliver.
func TestAKafkaGroupLosesAndReordersNothing(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.SeedTopics(kafkagroup.Partitions, "orders"),
		kfake.GroupMinSessionTimeout(kafkagroup.SessionTimeout))
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	kafkagroup.Scenario{
		Brokers: broker.ListenAddrs(), Topic: "orders", Balancer: kgo.CooperativeStickyBalancer(), Rounds: 1,
	}.Run(t)
}
