//go:build kafka

package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/kafkagroup"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/gorm-outbox/outbox/transports/receive"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The two variants are separate, because kafka-go's reader does not filter aborted records.
func TestAGroupLosesAndReordersNothing(t *testing.T) {
	scenario := func(t *testing.T, balancer kgo.GroupBalancer) kafkagroup.Scenario {
		return kafkagroup.Scenario{
			Brokers: cluster(t).Addrs(), Balancer: balancer, Rounds: 3,
			Topic: ownTopic(t, kafkatest.Topic{Partitions: kafkagroup.Partitions}),
		}
	}
	t.Run("aborted transactions", func(t *testing.T) {
		s := scenario(t, kgo.CooperativeStickyBalancer())
		s.Aborts = true
		s.Run(t)
	})
	t.Run("kafka-go members", func(t *testing.T) {
		s := scenario(t, kgo.RangeBalancer())
		s.Other = func(ctx context.Context, m *kafkagroup.Member) { consumeWithKafkaGo(ctx, s, m) }
		s.Run(t)
	})
}

func consumeWithKafkaGo(ctx context.Context, s kafkagroup.Scenario, m *kafkagroup.Member) {
	const interval = 100 * time.Millisecond
	reader := kafkago.NewReader(kafkago.ReaderConfig{
		Brokers: s.Brokers, GroupID: s.Topic, Topic: s.Topic, Dialer: &kafkago.Dialer{DialFunc: m.Dial},
		SessionTimeout: kafkagroup.SessionTimeout, RebalanceTimeout: 3 * kafkagroup.SessionTimeout,
		HeartbeatInterval: interval, JoinGroupBackoff: interval, MaxWait: 5 * interval,
	})
	defer reader.Close()
	for ctx.Err() == nil {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			rig.Pass(interval)
			continue
		}
		record := &kgo.Record{Topic: message.Topic, Value: message.Value}
		for _, h := range message.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader(h))
		}
		if receive.Handle(ctx, receive.Config{Logger: m.Logger}, m.Handler, kafka.Delivery(record)) != nil {
			return
		}
		if err := reader.CommitMessages(ctx, message); err != nil {
			m.Logger.Warn("kafka-go could not commit", "error", err)
		}
	}
}
