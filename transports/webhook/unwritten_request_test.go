package webhook

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// unwritable is a connection whose second write fails, as if the other side had closed it.
type unwritable struct {
	net.Conn
	writes atomic.Int64
}

func (u *unwritable) Write(p []byte) (int, error) {
	if u.writes.Add(1) > 1 {
		return 0, syscall.EPIPE
	}
	return u.Conn.Write(p)
}

// TestAnUnwrittenRequest breaks a kept connection before any byte of the request is written. The
// request is then sent on a new connection. If that cannot be opened, nothing was sent.
func TestAnUnwrittenRequest(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requests.Add(1)
	}))
	defer server.Close()
	transport := unwritableTransport(t, server.URL)
	defer transport.CloseIdleConnections()
	d := outbox.Delivery{MessageID: "a", Recipient: server.URL}
	for range 3 {
		_, err := transport.Send(context.Background(), d)
		require.NoError(t, err)
	}
	require.Equal(t, int64(3), requests.Load())

	transport.own.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }
	_, err := transport.Send(context.Background(), d)
	f, _ := policy.AsFailure(err)
	require.Equal(t, policy.Failure{Category: policy.CategoryNetwork, Code: "connect"}, f)
	require.Equal(t, int64(3), requests.Load())
}

// unwritableTransport returns a transport whose connections break at their second request.
func unwritableTransport(t *testing.T, address string) *Transport {
	u, err := url.Parse(address)
	require.NoError(t, err)
	port, err := strconv.Atoi(u.Port())
	require.NoError(t, err)
	transport, err := New(Config{
		Secrets: func(context.Context, outbox.Delivery) ([]string, error) {
			return []string{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}, nil
		},
		Format: wire.Payload, AllowHTTP: true, Ports: []int{port}, IdleConnTimeout: time.Minute,
		AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
	})
	require.NoError(t, err)
	transport.own.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return newConn(&unwritable{Conn: raw}), nil
	}
	return transport
}

// TestWrote checks that wrote is set exactly if the other side may have read something.
func TestWrote(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	c := newConn(near)
	go func() { _, _ = io.CopyN(io.Discard, far, 3); _ = far.Close() }()
	n, err := c.Write([]byte("abcdef"))
	require.Equal(t, 3, n)
	require.Error(t, err)
	require.True(t, c.wrote.Load(), "a part")
	_, err = c.Write([]byte("def"))
	require.Error(t, err)
	require.True(t, c.wrote.Load(), "nothing, after a part")
	c.wrote.Store(false)
	_, err = c.Write([]byte("abc"))
	require.Error(t, err)
	require.False(t, c.wrote.Load(), "nothing")
}
