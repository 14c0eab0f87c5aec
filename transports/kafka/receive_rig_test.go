package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// private is in every key, payload and handler's error, and must be in no log.
const private = "for Ana only"

// group is a broker with a consumer group, and what the group's members have done.
type group struct {
	*testing.T
	broker   *kfake.Cluster
	producer *kgo.Client
	cfg      kafka.ReceiveConfig
	client   atomic.Pointer[kgo.Client] // of the latest member
	log      lines
	calls    lines // the message ID of each attempt that has begun
}

func newGroup(t *testing.T, options ...kgo.Opt) *group {
	g := &group{T: t, broker: startCluster(t)}
	g.producer = g.newProducer()
	g.cfg = receiveConfig(g.broker)
	g.cfg.Logger = slog.New(slog.NewTextHandler(&g.log, nil))
	g.cfg.Options = slices.Concat(g.cfg.Options, []kgo.Opt{
		kgo.WithHooks(g), kgo.AutoCommitInterval(100 * time.Millisecond),
		kgo.FetchMaxWait(50 * time.Millisecond), kgo.MetadataMinAge(50 * time.Millisecond),
	}, options)
	t.Cleanup(func() { require.Empty(t, g.log.with(private)) })
	return g
}

func (g *group) OnNewClient(client *kgo.Client) { g.client.Store(client) }

func (g *group) newProducer(options ...kgo.Opt) *kgo.Client {
	return connect(g, g.broker.ListenAddrs()[0],
		append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

// events returns a record of the topic orders for each message ID.
func events(partition int32, ids ...string) (records []*kgo.Record) {
	for _, id := range ids {
		records = append(records, &kgo.Record{
			Topic: "orders", Partition: partition, Key: []byte(private), Value: fmt.Appendf(nil, "%q", private),
			Headers: []kgo.RecordHeader{
				{Key: kafka.HeaderMessageID, Value: []byte(id)}, {Key: kafka.HeaderType, Value: []byte("placed")},
			},
		})
	}
	return records
}

func (g *group) publish(partition int32, ids ...string) {
	g.Helper()
	require.NoError(g, g.producer.ProduceSync(g.Context(), events(partition, ids...)...).FirstErr())
}

// overfill publishes more to a partition than may wait in memory, and returns the number of records.
func (g *group) overfill(partition int32) int64 {
	g.Helper()
	records := events(partition, slices.Repeat([]string{"large"}, 16)...)
	for _, record := range records {
		record.Value = make([]byte, 512<<10)
	}
	require.NoError(g, g.producer.ProduceSync(g.Context(), records...).FirstErr())
	return int64(len(records))
}

func (g *group) join(handler outbox.TransportFunc) (stop func()) {
	return startReceiver(g.T, g.cfg, func(ctx context.Context, d outbox.Delivery) (string, error) {
		g.calls.add(d.MessageID)
		return handler(ctx, d)
	})
}

// rebalance adds a member for another topic. With an eager balancer, the others lose all their
// partitions and get them back.
func (g *group) rebalance() {
	g.Helper()
	require.NoError(g, g.broker.CreateTopic("parcels", 1, nil))
	cfg := receiveConfig(g.broker)
	cfg.Topics, cfg.Options = []string{"parcels"}, append(cfg.Options, kgo.Balancers(kgo.RangeBalancer()))
	startReceiver(g.T, cfg, accepts)
}

func (g *group) await(what string, holds func() bool) {
	g.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			g.Fatalf("did not happen: %s\ncommits: %v\nlog:\n%s", what, g.committed(), g.log.with(""))
		}
	}
}

func (g *group) awaitMembers(n int) {
	g.Helper()
	g.await("the group is stable", func() bool {
		info := g.broker.GroupInfo(g.cfg.Group)
		return info != nil && info.State == "Stable" && len(info.Members) == n
	})
}

func (g *group) awaitCall(id string) {
	g.Helper()
	g.await("an attempt for "+id, func() bool { return len(g.calls.with(id)) > 0 })
}

// awaitLog returns the first line that contains text.
func (g *group) awaitLog(text string) string {
	g.Helper()
	g.await("a line with "+text, func() bool { return len(g.log.with(text)) > 0 })
	return g.log.with(text)[0]
}

// offsets has an offset for each partition.
type offsets map[int32]int64

func (g *group) committed() offsets {
	committed := offsets{}
	if info := g.broker.GroupInfo(g.cfg.Group); info != nil {
		for partition, commit := range info.Commits["orders"] {
			committed[partition] = commit.Offset
		}
	}
	return committed
}

func (g *group) awaitCommitted(want offsets) {
	g.Helper()
	g.await(fmt.Sprint("the commit of ", want), func() bool { return maps.Equal(want, g.committed()) })
}

// paused returns the partitions that the latest member does not fetch.
func (g *group) paused() []int32 {
	if len(g.calls.with("")) == 0 { // the client is not ready when it calls the hook
		return nil
	}
	return g.client.Load().PauseFetchPartitions(nil)["orders"]
}

// lines is a list that is safe for concurrent use.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) add(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, line)
}

func (l *lines) Write(line []byte) (int, error) {
	l.add(string(line))
	return len(line), nil
}

func (l *lines) with(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.all), func(line string) bool { return !strings.Contains(line, text) })
}

// blocks returns a handler that does not return for the given message until it is released.
func blocks(t *testing.T, id string) (handler outbox.TransportFunc, release func()) {
	released, release := context.WithCancel(t.Context())
	return func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.MessageID == id {
			<-released.Done()
		}
		return "", nil
	}, release
}
