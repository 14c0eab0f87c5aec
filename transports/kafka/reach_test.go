package kafka_test

import (
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// cutOff returns a dialer whose connections to addr hang while cut is true.
func cutOff(t *testing.T, addr string, cut *atomic.Bool) kgo.Opt {
	_, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	return kgo.Dialer(func(ctx context.Context, network, to string) (net.Conn, error) {
		if _, p, _ := net.SplitHostPort(to); p == port && cut.Load() {
			select {
			case <-ctx.Done():
			case <-t.Context().Done():
			}
			return nil, context.DeadlineExceeded
		}
		return new(net.Dialer).DialContext(ctx, network, to)
	})
}

// The connection to broker 0 never times out, so an attempt that waits for it fails.
func TestABrokerThatIsCutOffHoldsUpNoRecordForAnother(t *testing.T) {
	cluster := startCluster(t, kfake.NumBrokers(3))
	for partition := range int32(3) {
		require.NoError(t, cluster.MoveTopicPartition("orders", partition, 1))
	}
	addrs := cluster.ListenAddrs()
	var cut atomic.Bool
	var first []net.Conn // to broker 0
	var mu sync.Mutex
	client := connect(t, addrs[1], cutOff(t, addrs[0], &cut), kgo.WithHooks(onConnect(
		func(broker kgo.BrokerMetadata, conn net.Conn) {
			mu.Lock()
			defer mu.Unlock()
			if broker.NodeID == 0 && conn != nil {
				first = append(first, conn)
			}
		})))
	require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	cut.Store(true)
	mu.Lock()
	for _, conn := range first {
		_ = conn.Close()
	}
	mu.Unlock()
	// A closed connection fails at once. After this, the client has to dial broker 0.
	brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_ = client.Ping(brief)

	transport := newTransport(t, kafka.Config{Client: client})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var senders sync.WaitGroup
	for n := range 30 {
		senders.Go(func() {
			d := order
			d.OrderingKey = strconv.Itoa(n)
			_, err := transport.Send(ctx, d)
			assert.NoError(t, err)
		})
	}
	senders.Wait()
}

type onConnect func(kgo.BrokerMetadata, net.Conn)

func (f onConnect) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, conn net.Conn, _ error) {
	f(broker, conn)
}

func TestAFirstSeedThatIsCutOffCostsNoAttempt(t *testing.T) {
	unused, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer unused.Close()
	var cut atomic.Bool
	cut.Store(true)
	first, alive := unused.Addr().String(), startCluster(t, kfake.NumBrokers(3)).ListenAddrs()[0]
	transport := newTransport(t, kafka.Config{
		Client: connect(t, alive, kgo.SeedBrokers(first, alive), cutOff(t, first, &cut)),
	})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	_, err = transport.Send(ctx, order)
	require.NoError(t, err)
}

func TestIfNoBrokerRespondsTheOutcomeIsKnown(t *testing.T) {
	cluster := startCluster(t, kfake.NumBrokers(3))
	addrs := cluster.ListenAddrs()
	options := []kgo.Opt{kgo.SeedBrokers(addrs...), kgo.Dialer(new(net.Dialer).DialContext)}
	fresh, used := connect(t, addrs[0], options...), connect(t, addrs[0], options...)
	require.NoError(t, used.Ping(t.Context()))
	cluster.Close()
	for _, client := range []*kgo.Client{fresh, used} {
		_, err := newTransport(t, kafka.Config{Client: client}).Send(t.Context(), order)
		require.Equal(t, &policy.Failure{Category: policy.CategoryNetwork, Code: "no_connection"}, err)
	}
}
