package alerts

import (
	"cmp"
	"context"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/sleep"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/gorm-outbox/outbox/transports/receive"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// receiveFunc runs the consumer of one process until ctx is done.
type receiveFunc func(ctx context.Context, cfg receive.Config)

// brokers start an imitation of a broker in the warehouse's bubble. The clients of RabbitMQ and NATS
// cannot run there, so package telemetry checks their metrics on real servers.
var brokers = map[string]func(*warehouse) receiveFunc{
	"Kafka": startKafka, "NATS": startNATS, "SQS": startSQS, "loop": startOwnLoop,
}

// The faults of a broker.
const (
	noFault = iota
	refused
	silent // it accepts connections, and never responds
	loginRefused
	missing
	noCoordinator
)

const eventInterval = 10 * time.Second

// every calls f at an interval until the test ends.
func (w *warehouse) every(interval time.Duration, f func()) {
	var running sync.WaitGroup
	running.Go(func() {
		for ctx := w.t.Context(); ctx.Err() == nil; sleep.For(ctx, interval) {
			f()
		}
	})
	w.t.Cleanup(running.Wait)
}

// onChange calls f within a second after the fault has changed.
func (w *warehouse) onChange(f func(fault int32)) {
	var last int32
	w.every(time.Second, func() {
		if fault := w.fault.Load(); fault != last {
			last = fault
			f(fault)
		}
	})
}

func (w *warehouse) password() string {
	return map[bool]string{false: "right", true: "wrong"}[w.fault.Load() == loginRefused]
}

// network connects consumers to a broker, and closes their connections when its fault changes.
type network struct {
	w       *warehouse
	connect func() (net.Conn, error)

	mu    sync.Mutex
	conns []net.Conn
}

func newNetwork(w *warehouse, connect func() (net.Conn, error)) *network {
	n := &network{w: w, connect: connect}
	w.onChange(func(int32) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, conn := range n.conns {
			_ = conn.Close()
		}
		n.conns = nil
	})
	return n
}

func (n *network) dial(context.Context, string, string) (conn net.Conn, err error) {
	switch n.w.fault.Load() {
	case refused:
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	case silent:
		var other net.Conn
		conn, other = net.Pipe()
		go io.Copy(io.Discard, other) //nolint:errcheck // it ends with conn
	default:
		if conn, err = n.connect(); err != nil {
			return nil, err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = append(n.conns, conn)
	return conn, nil
}

func startOwnLoop(w *warehouse) receiveFunc {
	return func(ctx context.Context, cfg receive.Config) {
		for receive.Handle(ctx, cfg, w, outbox.Delivery{}) == nil {
			sleep.For(ctx, eventInterval)
		}
	}
}

func startKafka(w *warehouse) receiveFunc {
	var virtual kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.Ports(9092), kfake.ListenFn(virtual.Listen),
		kfake.SeedTopics(int32(cmp.Or(w.concurrency, 1)), "orders"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "shop", "right"))
	require.NoError(w.t, err)
	w.t.Cleanup(cluster.Close)
	seed := kgo.SeedBrokers(cluster.ListenAddrs()...)
	producer, err := kgo.NewClient(seed, kgo.Dialer(virtual.DialContext), kgo.DefaultProduceTopic("orders"),
		kgo.SASL(plain.Auth{User: "shop", Pass: "right"}.AsMechanism()))
	require.NoError(w.t, err)
	w.t.Cleanup(producer.Close)
	if !w.idle {
		w.every(eventInterval, func() { producer.Produce(w.t.Context(), kgo.StringRecord("{}"), nil) })
	}
	cluster.ControlKey(kmsg.FindCoordinator.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := request.ResponseKind().(*kmsg.FindCoordinatorResponse)
		response.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: "warehouse", ErrorCode: kerr.CoordinatorNotAvailable.Code}}
		return response, nil, w.fault.Load() == noCoordinator
	})
	cluster.ControlKey(kmsg.Heartbeat.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := request.ResponseKind().(*kmsg.HeartbeatResponse)
		response.ErrorCode = kerr.NotCoordinator.Code
		return response, nil, w.fault.Load() == noCoordinator
	})
	deleted := false
	w.onChange(func(fault int32) {
		if deleted {
			assert.NoError(w.t, cluster.CreateTopic("orders", 1, nil))
		} else if fault == missing {
			assert.NoError(w.t, cluster.DeleteTopic("orders"))
		}
		deleted = fault == missing
	})
	network := newNetwork(w, func() (net.Conn, error) {
		return virtual.DialContext(context.Background(), "tcp", cluster.ListenAddrs()[0])
	})
	return func(ctx context.Context, cfg receive.Config) {
		assert.NoError(w.t, kafka.Receive(ctx, kafka.ReceiveConfig{
			Group: "warehouse", Topics: []string{"orders"}, Concurrency: w.concurrency, Instrument: cfg.Instrument, Logger: cfg.Logger,
			Options: []kgo.Opt{
				seed, kgo.Dialer(network.dial),
				kgo.AutoCommitInterval(24 * time.Hour), // a commit and a join share a mutex, which stops virtual time
				kgo.SASL(plain.Plain(func(context.Context) (plain.Auth, error) { return plain.Auth{User: "shop", Pass: w.password()}, nil })),
			},
		}, w))
	}
}
