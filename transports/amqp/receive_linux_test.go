package amqp_test

import (
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/observe"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/stretchr/testify/require"
)

// dropping returns an address that ignores requests to connect, as a firewall does. Linux does that
// while a listener's backlog is full.
func dropping(t *testing.T) string {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	raw, err := listener.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { require.NoError(t, syscall.Listen(int(fd), 0)) }))
	conn, err := net.DialTimeout("tcp", listener.Addr().String(), time.Minute)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return listener.Addr().String()
}

func TestReceiveReportsAnAddressThatDropsPackets(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	failures := &brokerFailures{Consumer: observe.Unwrap(observe.Instrument{})}
	c.start(amqp.ReceiveConfig{URL: c.broker.url(dropping(t)), Instrument: observe.Wrap(failures)}, rejectBad)
	eventually(t, func() bool { return failures.Load() > 0 })
	require.Regexp(t, "outbox: not receiving.*still connecting", c.logged())
}
