//go:build kafka

package kafka_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// testTopic receives the test messages of all pipelines.
const testTopic = "outbox-test"

// testMessage is what the guide's SQL returns.
type testMessage struct {
	ID      int64
	Payload string
}

func (p *pipeline) sendTest() (m testMessage) {
	p.t.Helper()
	insert, remove, _ := strings.Cut(p.guide("INSERT INTO outbox"), ";")
	require.NoError(p.t, p.db.Raw(insert).Scan(&m).Error)
	rig.Exec(p.t, p.db, remove)
	return m
}

func (p *pipeline) arrived(m testMessage) bool {
	return slices.ContainsFunc(readTopic(p.t, testTopic), func(r *kgo.Record) bool {
		return string(r.Value) == m.Payload
	})
}

// awaitTest sends test messages until one of them is in Kafka, and returns that one.
func (p *pipeline) awaitTest() (m testMessage) {
	p.t.Helper()
	consumer := newClient(p.t, kgo.ConsumeTopics(testTopic))
	sent := map[string]testMessage{}
	awaitSlowly(p.t, "a test message arrives", func() bool {
		next := p.sendTest()
		sent[next.Payload] = next
		return slices.ContainsFunc(pollBriefly(p.t, consumer), func(r *kgo.Record) (ours bool) {
			m, ours = sent[string(r.Value)]
			return ours
		})
	})
	return m
}

// follow gives a setting of the connector the value that the guide's text has for it.
func follow(t *testing.T, c *kafkatest.Connector, setting string) {
	t.Helper()
	_, c.Settings[setting], _ = strings.Cut(guideSpan(t, "debezium.md", setting+"="), "=")
}

func (p *pipeline) awaitLog(text string) {
	p.t.Helper()
	awaitSlowly(p.t, "the worker logs "+text, func() bool {
		return bytes.Contains(p.worker.Log(), []byte(text))
	})
}

// neighbor is a connector with Debezium's defaults, which reads another table of the database.
type neighbor struct {
	kafkatest.Connector
	beside *pipeline
	topic  string
}

// newNeighbor returns a connector that the caller starts, and deletes before the pipeline ends.
func newNeighbor(p *pipeline) *neighbor {
	rig.Exec(p.t, p.db, "CREATE TABLE customers (name text PRIMARY KEY)")
	n := &neighbor{Connector: *p.Connector, beside: p}
	n.Name += "-neighbor"
	n.Settings = maps.Clone(p.Settings)
	maps.DeleteFunc(n.Settings, func(name, _ string) bool {
		group, _, _ := strings.Cut(name, ".")
		return slices.Contains([]string{"transforms", "heartbeat", "publication", "slot"}, group)
	})
	n.Settings["topic.prefix"] = n.Name
	n.Settings["table.include.list"] = "public.customers"
	n.topic = createTopic(p.t, kafkatest.Topic{Name: n.Name + ".public.customers"})
	return n
}

func (n *neighbor) start() {
	require.NoError(n.beside.t, n.Apply())
	require.NoError(n.beside.t, n.AwaitStreaming())
}

func (n *neighbor) remove() { require.NoError(n.beside.t, n.Delete()) }

func (n *neighbor) requirePublishing() {
	t := n.beside.t
	rig.Exec(t, n.beside.db, "INSERT INTO customers VALUES ('Ada')")
	awaitSlowly(t, "the neighbor publishes", func() bool { return len(readTopic(t, n.topic)) > 0 })
}

func testSlotOfAnotherConnector(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	other := newNeighbor(p)
	follow(t, &other.Connector, "message.prefix.exclude.list")
	other.start()
	defer other.remove()
	p.Settings["slot.max.retries"], p.Settings["errors.max.retries"] = "0", "0"
	p.start() // the slot is streaming, but to the neighbor
	lost := p.sendTest()
	require.Contains(t, p.awaitTask("FAILED").Trace, `"debezium" is active`)

	follow(t, p.Connector, "slot.name")
	require.NoError(t, p.Apply())
	p.restartFailed()
	p.awaitTest()
	require.False(t, p.arrived(lost))
	p.expect()
	other.requirePublishing()
	query := strings.ReplaceAll(
		p.guide("SELECT pg_current_wal_lsn"), "debezium", p.Settings["slot.name"])
	require.Positive(t, rig.Scalar[int64](t, p.db, query))
}

func testHeartbeatBesideAnotherConnector(t *testing.T, w *kafkatest.Connect) {
	const exclusion = "message.prefix.exclude.list"
	p := newPipeline(t, w, outbox.Plugin{})
	other := newNeighbor(p)
	follow(t, &other.Connector, exclusion)
	other.start()
	defer other.remove()
	follow(t, p.Connector, "slot.name")
	p.Settings["heartbeat.interval.ms"] = "500"
	p.start()
	awaitSlowly(t, "a heartbeat", func() bool { return len(readTopic(t, p.Name+".message")) > 0 })
	other.requirePublishing()

	delete(other.Settings, exclusion)
	require.NoError(t, other.Apply())
	missing := kafkatest.Topic{Name: other.Name + ".message"}
	p.awaitLog(missing.Name + "=UNKNOWN_TOPIC_OR_PARTITION")
	require.NoError(t, cluster(t).CreateTopics(missing)) // or its task could not stop
}

func testAnotherSchema(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	rig.Exec(t, p.db, "CREATE SCHEMA shop")
	rig.Exec(t, p.db, "ALTER TABLE outbox SET SCHEMA shop")
	p.alterSystem("search_path", "shop")
	p.Settings["heartbeat.interval.ms"] = "500"
	p.start()
	lost := p.sendTest()
	p.enqueue("skipped")
	p.awaitOffset(p.position())
	require.False(t, p.arrived(lost))
	require.Equal(t, "RUNNING", p.task().State)

	follow(t, p.Connector, "table.include.list")
	require.NoError(t, p.Apply())
	p.awaitTest()
	p.enqueue("placed")
	p.copyGap(time.Unix(0, 0))
	p.expect("placed", "skipped")
}

func testMoveFromTheTransport(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	process := func(transport outbox.Transport) outbox.Summary {
		processor, err := outbox.NewProcessor(p.db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{p.Name: transport},
		})
		require.NoError(t, err)
		return processor.ProcessOnce(t.Context())
	}
	p.enqueue("retried")
	rig.Enqueue(t, p.db, outbox.Message{Topic: p.Name, Type: "delayed", Delay: time.Hour})
	require.Equal(t, 1, process(transportWith(t)).Retried, "the topic does not exist yet")

	p.register(p.topics()...)
	older := strings.ReplaceAll(p.guide("SELECT count(*)"), ":test_id", fmt.Sprint(p.awaitTest().ID))
	rig.Enqueue(t, p.db, outbox.Message{Topic: p.Name, Type: "new", Delay: time.Hour})
	require.Equal(t, []string{"new"}, p.awaitType("new"))
	for i, kind := range []string{"retried", "delayed"} {
		require.Equal(t, 2-i, rig.Scalar[int](t, p.db, older))
		require.NoError(t, p.db.Exec("UPDATE outbox SET due_at = now() WHERE type = ?", kind).Error)
		require.Equal(t, 1, process(transportWith(t)).Sent)
	}
	require.Zero(t, rig.Scalar[int](t, p.db, older))
	p.expect("new", "retried", "delayed")
}
