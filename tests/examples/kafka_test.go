package examples

import (
	"strings"
	"syscall"
	"testing"

	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This test needs no Java. tests/kafka runs the same programs on real brokers.
func TestFirstKafkaEvent(t *testing.T) {
	r := newReader(t, "kafka.md")
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(6, "orders"))
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	r.move("9092", broker.ListenAddrs()[0])
	r.build(".", "kafka", r.block("go", "outbox.Enqueue"))
	r.build("./consumer", "kafka/consumer", r.block("go", "kafka.Delivery"))

	require.Equal(t, r.block("text", "sent: 1"), r.run("go run ."))
	consumer := r.start("go run ./consumer")
	consumer.prints(r.block("text", "reserving"))
	consumer.End(syscall.SIGTERM)
	require.Equal(t, 1, strings.Count(consumer.exits(0), "reserving"))
}

func TestTheKafkaConsumerSurvivesAPanic(t *testing.T) {
	r := newReader(t, "kafka.md")
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	r.move("9092", broker.ListenAddrs()[0])
	r.build("./consumer", "kafka/consumer",
		replaced(t, r.block("go", "kafka.Delivery"), reserving, panicking+reserving))

	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...))
	require.NoError(t, err)
	defer client.Close()
	transport, err := kafka.New(kafka.Config{Client: client})
	require.NoError(t, err)
	for _, order := range []int{-1, 2} {
		_, err := transport.Send(t.Context(), placed(order))
		require.NoError(t, err)
	}
	consumer := r.start("go run ./consumer")
	consumer.prints("goods of order 2")
	require.Contains(t, consumer.String(), `offset 0: event "-1" of type "placed" failed: rejected/panic`)
	require.NotContains(t, consumer.String(), "private")
}
