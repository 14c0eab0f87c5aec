//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/server"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

var sharedWorker = sync.OnceValues(func() (*kafkatest.Connect, error) {
	c, err := sharedCluster()
	if err != nil {
		return nil, err
	}
	if err := c.CreateTopics(kafkatest.Topic{Name: testTopic}); err != nil {
		return nil, err
	}
	w, err := c.StartConnect(kafkatest.ConnectOptions{})
	if err == nil {
		atExit = append(atExit, w.Stop)
	}
	return w, err
})

// connectWorker returns the worker that all tests share. A test that kills it is not parallel.
func connectWorker(t *testing.T) *kafkatest.Connect {
	t.Helper()
	w, err := sharedWorker()
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the end of the Connect worker's log:\n%s", server.Tail(w.Log(), 40))
		}
	})
	return w
}

// awaitSlowly is rig.Await for conditions that are costly to check, and that wait for a JVM.
func awaitSlowly(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); rig.Pass(200 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "did not happen in time: %s", what)
	}
}

// pipeline is a PostgreSQL server with an outbox, its connector, and a topic of the same name.
type pipeline struct {
	*kafkatest.Connector
	t        *testing.T
	worker   *kafkatest.Connect
	postgres *pgtest.Cluster
	db       *gorm.DB
	consumer *kgo.Client
	consumed []*kgo.Record
}

var pipelines atomic.Int64

// newPipeline returns a pipeline whose connector and topics do not exist yet.
func newPipeline(t *testing.T, w *kafkatest.Connect, plugin outbox.Plugin) *pipeline {
	t.Helper()
	// Some tests need two records to be neighbors in the log, so vacuum must not write to it.
	pg, err := kafkatest.StartPostgres(pgtest.Options{Settings: map[string]string{"autovacuum": "off"}})
	require.NoError(t, err)
	t.Cleanup(pg.Stop)
	p := &pipeline{t: t, worker: w, postgres: pg}
	p.db = rig.OpenGorm(t, postgres.Open(pg.DSN("postgres")), gorm.Config{})
	require.NoError(t, p.db.Use(plugin))
	p.Connector, err = w.PrepareDebezium(fmt.Sprint("shop", pipelines.Add(1)), pg.DSN("postgres"))
	require.NoError(t, err)
	return p
}

// register creates the topics and the connector, which are deleted with the test.
func (p *pipeline) register(topics ...kafkatest.Topic) {
	p.t.Helper()
	for _, topic := range topics {
		createTopic(p.t, topic)
	}
	require.NoError(p.t, p.Apply())
	p.t.Cleanup(func() {
		if p.t.Failed() {
			p.t.Logf("task of %s: %+v\noffset: %+v", p.Name, p.task(), p.offset())
		}
		require.NoError(p.t, p.Delete())
		p.awaitDisconnected() // or the task would block on a deleted topic
	})
}

// topics returns all topics that the connector needs.
func (p *pipeline) topics() []kafkatest.Topic {
	return append(p.HeartbeatTopics(), kafkatest.Topic{Name: p.Name})
}

// start sets the connector up as the guide says.
func (p *pipeline) start() {
	p.t.Helper()
	p.register(p.topics()...)
	require.NoError(p.t, p.AwaitStreaming())
}

func (p *pipeline) call(method, path string) {
	p.t.Helper()
	require.NoError(p.t, p.Call(method, path, nil, nil))
}

func (p *pipeline) stop() {
	p.t.Helper()
	p.call(http.MethodPut, "/stop")
	p.awaitTask("")
	p.awaitDisconnected()
}

func (p *pipeline) resume() { p.call(http.MethodPut, "/resume") }

func (p *pipeline) restartFailed() {
	p.call(http.MethodPost, "/restart?includeTasks=true&onlyFailed=true")
}

func (p *pipeline) awaitDisconnected() {
	p.t.Helper()
	p.awaitSQL("SELECT count(*) = 0 FROM pg_replication_slots WHERE active AND slot_type = 'logical'")
}

func (p *pipeline) awaitSQL(condition string, args ...any) {
	p.t.Helper()
	awaitSlowly(p.t, condition, func() bool { return rig.Scalar[bool](p.t, p.db, condition, args...) })
}

func (p *pipeline) task() kafkatest.Task {
	p.t.Helper()
	task, err := p.Task()
	require.NoError(p.t, err)
	return task
}

func (p *pipeline) awaitTask(state string) kafkatest.Task {
	p.t.Helper()
	task, err := p.AwaitTask(state)
	require.NoError(p.t, err)
	return task
}

// storedOffset is the position from which a connector resumes.
type storedOffset struct {
	LSN          int64
	MessageType  string
	Microseconds int64 `json:"ts_usec"`
}

func (p *pipeline) offset() storedOffset {
	p.t.Helper()
	var stored struct {
		Offsets []struct{ Offset storedOffset }
	}
	require.NoError(p.t, p.Call(http.MethodGet, "/offsets", nil, &stored))
	if len(stored.Offsets) == 0 {
		return storedOffset{}
	}
	return stored.Offsets[0].Offset
}

// awaitOffset waits until the connector has stored a position, or a later one.
func (p *pipeline) awaitOffset(lsn int64) {
	p.t.Helper()
	awaitSlowly(p.t, "the offset is stored", func() bool { return p.offset().LSN >= lsn })
}

// position returns where the next record of the log will begin.
func (p *pipeline) position() int64 {
	return rig.Scalar[int64](p.t, p.db, "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint")
}

func (p *pipeline) guide(start string) string {
	p.t.Helper()
	block, err := kafkatest.GuideBlock(start)
	require.NoError(p.t, err)
	return block
}

// enqueue commits a message. The tests tell messages apart by their types.
func (p *pipeline) enqueue(kind string) {
	p.t.Helper()
	rig.Enqueue(p.t, p.db, outbox.Message{Topic: p.Name, Type: kind})
}

func (p *pipeline) enqueueIn(tx *gorm.DB, kind string) {
	p.t.Helper()
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: p.Name, Type: kind, OrderingKey: "order:7"})
	require.NoError(p.t, err)
}

// published returns the messages that have arrived so far, without duplicates.
func (p *pipeline) published() (ds []outbox.Delivery) {
	if p.consumer == nil {
		p.consumer = newClient(p.t, kgo.ConsumeTopics(p.Name))
	}
	p.consumed = append(p.consumed, pollBriefly(p.t, p.consumer)...)
	seen := map[string]bool{}
	for _, record := range p.consumed {
		if d := kafka.Delivery(record); !seen[d.MessageID] {
			seen[d.MessageID] = true
			ds = append(ds, d)
		}
	}
	return ds
}

func pollBriefly(t *testing.T, consumer *kgo.Client) []*kgo.Record {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	return consumer.PollFetches(ctx).Records()
}

// awaitType waits for a message, and returns the types of all that have arrived.
func (p *pipeline) awaitType(kind string) (types []string) {
	p.t.Helper()
	awaitSlowly(p.t, kind+" is published", func() bool {
		types = nil
		for _, d := range p.published() {
			types = append(types, d.Type)
		}
		return slices.Contains(types, kind)
	})
	return types
}

// expect checks that exactly these types are published. One more message marks the end, so that a
// loss shows without a timeout.
func (p *pipeline) expect(types ...string) {
	p.t.Helper()
	p.enqueue("end")
	require.Equal(p.t, append(types, "end"), p.awaitType("end"))
}
