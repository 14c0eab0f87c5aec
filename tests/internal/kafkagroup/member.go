package kafkagroup

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Member is one replica of the consumer. Its client must connect through Dial.
type Member struct {
	Handler outbox.Transport
	Logger  *slog.Logger

	name  string
	stop  context.CancelFunc
	done  chan struct{}
	dead  atomic.Bool // its handler has no more effects
	calls atomic.Int64

	mu           sync.Mutex
	disconnected bool
	conns        []net.Conn
}

// start adds a member, which uses the scenario's other client or kafka.Receive.
func (r *run) start(other bool) *Member {
	ctx, stop := context.WithCancel(r.t.Context())
	m := &Member{name: fmt.Sprint("member ", len(r.members)), stop: stop, done: make(chan struct{})}
	consume := r.receive
	if other {
		consume, m.name = r.Other, m.name+" (other client)"
	}
	m.Handler = r.handler(m)
	m.Logger = slog.New(slog.NewTextHandler(r.t.Output(), &slog.HandlerOptions{
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == "stack" { // of a planned panic
				return slog.Attr{}
			}
			return a
		},
	})).With("member", len(r.members))
	r.members, r.live = append(r.members, m), append(r.live, m)
	go func() {
		defer close(m.done)
		consume(ctx, m)
	}()
	return m
}

func (r *run) receive(ctx context.Context, m *Member) {
	const interval = 100 * time.Millisecond
	assert.NoError(r.t, kafka.Receive(ctx, kafka.ReceiveConfig{
		Group: r.Topic, Topics: []string{r.Topic}, Concurrency: 2, Logger: m.Logger,
		Options: []kgo.Opt{
			kgo.SeedBrokers(r.Brokers...), kgo.Dialer(m.Dial), kgo.Balancers(r.Balancer),
			kgo.SessionTimeout(SessionTimeout), kgo.RebalanceTimeout(3 * SessionTimeout),
			kgo.HeartbeatInterval(interval), kgo.AutoCommitInterval(interval),
			kgo.FetchMaxWait(interval), kgo.MetadataMinAge(interval),
			kgo.RetryBackoffFn(func(int) time.Duration { return 2 * interval }),
		},
	}, m.Handler))
}

// Dial connects to a broker, unless the member is disconnected.
func (m *Member) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disconnected {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ENETUNREACH}
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	if err == nil {
		m.conns = append(m.conns, conn)
	}
	return conn, err
}

func (m *Member) setConnected(connected bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disconnected = !connected; m.disconnected {
		for _, conn := range m.conns {
			_ = conn.Close()
		}
		m.conns = nil
	}
}
