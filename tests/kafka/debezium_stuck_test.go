//go:build kafka

package kafka_test

import (
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

func testMissingTopics(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	p.Settings["heartbeat.interval.ms"] = "500"
	messages, heartbeats := p.HeartbeatTopics()[0], p.HeartbeatTopics()[1]
	typo := kafkatest.Topic{Name: p.Name + "-typo"}
	t.Cleanup(func() {
		require.NoError(t, cluster(t).DeleteTopics(messages.Name, heartbeats.Name, typo.Name))
	})
	p.register(kafkatest.Topic{Name: p.Name})
	require.NoError(t, p.AwaitStreaming())

	blocksUntilCreated := func(topic kafkatest.Topic) {
		warning := regexp.MustCompile(regexp.QuoteMeta(topic.Name) + "=UNKNOWN_TOPIC_OR_PARTITION")
		warnings := func() int { return len(warning.FindAll(w.Log(), -1)) }
		awaitSlowly(t, "a warning about "+topic.Name, func() bool { return warnings() > 0 })
		from, before := p.position(), warnings()
		p.enqueue(topic.Name)
		awaitSlowly(t, "more warnings", func() bool { return warnings() > before+5 })
		for _, record := range readTopic(t, p.Name) {
			require.NotEqual(t, topic.Name, kafka.Delivery(record).Type)
		}
		require.Equal(t, "RUNNING", p.task().State)
		require.LessOrEqual(t, p.offset().LSN, from)
		require.NoError(t, cluster(t).CreateTopics(topic))
	}
	blocksUntilCreated(heartbeats)
	blocksUntilCreated(messages)
	rig.Enqueue(t, p.db, outbox.Message{Topic: typo.Name})
	blocksUntilCreated(typo)
	p.expect(heartbeats.Name, messages.Name, typo.Name)
	awaitSlowly(t, "the blocking message", func() bool { return len(readTopic(t, typo.Name)) > 0 })
}

// failOn enqueues a message between two others, and checks that it fails the task, and does so
// again after a restart.
func (p *pipeline) failOn(m outbox.Message, exception string) {
	from := p.position()
	p.enqueue("before")
	p.awaitOffset(from)
	rig.Enqueue(p.t, p.db, m)
	p.enqueue("after")
	require.Contains(p.t, p.awaitTask("FAILED").Trace, exception)
	p.stop()
	p.resume()
	require.Contains(p.t, p.awaitTask("FAILED").Trace, exception)
}

func testInvalidTopic(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	remedy, err := kafkatest.GuideSettings("transforms=")
	require.NoError(t, err)
	diverted := createTopic(t, kafkatest.Topic{Name: remedy["transforms.invalid.replacement"]})
	p.start()
	p.failOn(outbox.Message{Topic: "orders/eu"}, "InvalidTopicException")

	maps.Copy(p.Settings, remedy)
	require.NoError(t, p.Apply())
	p.restartFailed()
	p.expect("before", "after")
	awaitSlowly(t, "the message is diverted", func() bool { return len(readTopic(t, diverted)) > 0 })
	require.Equal(t, "orders/eu", kafka.Delivery(readTopic(t, diverted)[0]).Topic)
}

func testLargePayload(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{MaxPayload: 2 << 20})
	p.start()
	large := outbox.Message{Topic: p.Name, Type: "large", Payload: strings.Repeat("x", 1<<20)}
	p.failOn(large, "RecordTooLargeException")

	limit := "2097152"
	altered, err := kadm.NewClient(newClient(t)).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "max.message.bytes", Value: &limit}}, p.Name)
	require.NoError(t, err)
	require.NoError(t, altered[0].Err)
	p.Settings["producer.override.max.request.size"] = limit
	require.NoError(t, p.Apply())
	p.restartFailed()
	p.expect("before", "large", "after")
}

// The producer learns of a broker's refusal only after it has taken later messages.
func testOvertaking(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	p.Settings["producer.override.linger.ms"] = "5000"
	small := topicWith(t, "max.message.bytes", "2000")
	p.start()
	rig.Enqueue(t, p.db, outbox.Message{Topic: small, Payload: strings.Repeat("x", 4000)},
		outbox.Message{Topic: p.Name, Type: "later"})
	p.awaitType("later")
	p.enqueue("next") // the task may notice the refusal only when it has more to send
	require.Contains(t, p.awaitTask("FAILED").Trace, "RecordTooLargeException")
	require.Empty(t, readTopic(t, small))
}

func testRenamedTenant(t *testing.T, w *kafkatest.Connect) {
	const (
		tenant    = "6f1c2a9e-3b7d-4c58-9a10-2e4f6b8d0c13"
		placement = "transforms.outbox.table.fields.additional.placement"
	)
	p := newPipeline(t, w, outbox.Plugin{Tenant: outbox.TenantColumn{Name: "org_id", Type: "uuid"}})
	p.start()
	rig.Enqueue(t, p.db, outbox.Message{Topic: p.Name, Type: "placed", TenantID: tenant})
	require.Contains(t, p.awaitTask("FAILED").Trace, "tenant_id is not a valid field name")

	p.Settings[placement] = strings.Replace(p.Settings[placement], "tenant_id", "org_id", 1)
	require.NoError(t, p.Apply())
	p.restartFailed()
	p.awaitType("placed")
	require.Equal(t, tenant, p.published()[0].TenantID)
}
