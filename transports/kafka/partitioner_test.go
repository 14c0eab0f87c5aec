package kafka_test

import (
	"hash/fnv"
	"strconv"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestTheGuidesPartitionerKeepsKeysInPlace runs the option of docs/porting-kafka.md. The partitions are
// those that Sarama 1.62.0 chooses by default, and kafka-go 0.4.51 with Hash.
func TestTheGuidesPartitionerKeepsKeysInPlace(t *testing.T) {
	partitioner := kgo.RecordPartitioner(kgo.StickyKeyPartitioner(
		kgo.SaramaCompatHasher(func(key []byte) uint32 {
			hash := fnv.New32a()
			hash.Write(key)
			return hash.Sum32()
		}),
	))

	cluster := startCluster(t, kfake.SeedTopics(6, "six"), kfake.SeedTopics(7, "seven"))
	client := connect(t, cluster.ListenAddrs()[0], partitioner)
	transport := newTransport(t, kafka.Config{Client: client})
	for key, partitions := range map[string]map[string]int{
		"order:1":    {"six": 4, "seven": 5},
		"order:7":    {"six": 4, "seven": 3},
		"order:42":   {"six": 5, "seven": 6},
		"order:1000": {"six": 0, "seven": 6},
		"north":      {"six": 2, "seven": 4}, // the hash is negative as an int32
		"café":       {"six": 3, "seven": 1},
	} {
		for topic, want := range partitions {
			d := order
			d.Topic, d.OrderingKey = topic, key
			id, err := transport.Send(t.Context(), d)
			require.NoError(t, err)
			got, _, _ := strings.Cut(id, ":")
			require.Equal(t, strconv.Itoa(want), got, "%s in %s", key, topic)
		}
	}
}
