//go:build kafka && unix

package kafka_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

const consumerErrors, consumerEvents = "outbox.consumer.errors", "outbox.consumer.events"

// monitored is a member of the group that is named after its topic.
type monitored struct {
	t      *testing.T
	reader *sdkmetric.ManualReader
	stop   func()

	mu  sync.Mutex
	log strings.Builder
}

func startMonitored(t *testing.T, topic string, options ...kgo.Opt) *monitored {
	m := &monitored{t: t, reader: sdkmetric.NewManualReader()}
	tel, err := oteloutbox.New(oteloutbox.Options{MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(m.reader))})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(t, kafka.Receive(ctx, kafka.ReceiveConfig{
			Group: topic, Topics: []string{topic}, Options: options,
			Instrument: tel.Consumer("warehouse"), Logger: slog.New(slog.NewTextHandler(m, nil)),
		}, outbox.TransportFunc(rig.Accept)))
	})
	m.stop = func() { cancel(); running.Wait() }
	t.Cleanup(m.stop)
	return m
}

func (m *monitored) Write(line []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.Write(line)
}

func (m *monitored) logged() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.String()
}

// count adds up the series of a counter.
func (m *monitored) count(name string) (n int64) {
	var collected metricdata.ResourceMetrics
	require.NoError(m.t, m.reader.Collect(context.Background(), &collected))
	for _, scope := range collected.ScopeMetrics {
		for _, metric := range scope.Metrics {
			if sum, ok := metric.Data.(metricdata.Sum[int64]); ok && metric.Name == name {
				for _, point := range sum.DataPoints {
					n += point.Value
				}
			}
		}
	}
	return n
}

// awaitErrors waits for more errors than a blip causes. Package alerts checks their rate.
func (m *monitored) awaitErrors() {
	awaitSlowly(m.t, "repeated errors", func() bool { return m.count(consumerErrors) >= 3 })
}

func TestAHealthyGroupReportsNoError(t *testing.T) {
	topic := ownTopic(t, kafkatest.Topic{Partitions: 4})
	producer := newClient(t, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.DefaultProduceTopic(topic))
	join := func() *monitored {
		return startMonitored(t, topic, kgo.SeedBrokers(cluster(t).Addrs()...), kgo.HeartbeatInterval(time.Second/2))
	}
	awaitEvents := func(m *monitored) {
		before := m.count(consumerEvents)
		awaitSlowly(t, "an event", func() bool {
			require.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord("{}")).FirstErr())
			return m.count(consumerEvents) > before
		})
	}
	earlier := join() // a cluster has no coordinator until its first group has asked for one
	awaitEvents(earlier)
	earlier.stop()

	first := join()
	awaitEvents(first)
	second := join()
	awaitEvents(second)
	first.stop()
	awaitEvents(second)
	second.stop()
	for _, m := range []*monitored{first, second} {
		require.Zero(t, m.count(consumerErrors))
		require.Empty(t, m.logged())
	}
}

func TestAFailedHandshakeIsLoggedAndCounted(t *testing.T) {
	topic := ownTopic(t, kafkatest.Topic{Partitions: 1})
	for _, m := range []*monitored{
		startMonitored(t, topic, kgo.SeedBrokers(cluster(t).AddrsOf(kafkatest.Secure)...)), // without TLS
		startMonitored(t, topic, newBrokerUser(t).login(t, "canary")...),
	} {
		m.awaitErrors()
		require.Contains(t, m.logged(), "the handshake failed")
		require.NotContains(t, m.logged(), "canary")
	}
}

func TestAMissingCoordinatorAndAFrozenBrokerAreCounted(t *testing.T) {
	// One broker cannot create the topic of offsets with Kafka's default number of replicas.
	c, err := kafkatest.Start(kafkatest.Options{Brokers: 1, Settings: map[string]string{"offsets.topic.replication.factor": "3"}})
	require.NoError(t, err)
	t.Cleanup(c.Stop)
	require.NoError(t, c.CreateTopics(kafkatest.Topic{Name: "orders", Partitions: 1}))
	m := startMonitored(t, "orders", kgo.SeedBrokers(c.Addrs()...))
	m.awaitErrors()
	m.stop()

	require.NoError(t, syscall.Kill(c.PID(0), syscall.SIGSTOP))
	m = startMonitored(t, "orders", kgo.SeedBrokers(c.Addrs()...))
	m.awaitErrors()
	require.Contains(t, m.logged(), "the handshake failed")
}
