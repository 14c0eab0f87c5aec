package provider

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// muteConn is a connection that discards what is written to it while it is muted.
type muteConn struct {
	net.Conn
	muted atomic.Bool
}

func (c *muteConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// pipes is a listener for connections in memory, which work in virtual time.
type pipes struct {
	conns chan net.Conn
	once  sync.Once
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p *pipes) Close() error   { p.once.Do(func() { close(p.conns) }); return nil }

func (p *pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestASilentHTTP2ConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := &pipes{conns: make(chan net.Conn)}
		server := &httptest.Server{
			Listener: listener, EnableHTTP2: true,
			Config: &http.Server{Handler: http.NotFoundHandler()},
		}
		server.StartTLS()
		defer server.Close()
		client := Client(nil)
		defer client.CloseIdleConnections()
		transport := client.Transport.(*http.Transport)
		transport.Proxy = nil
		roots := server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
		var latest atomic.Pointer[muteConn]
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener.conns <- far
			latest.Store(&muteConn{Conn: near})
			return latest.Load(), nil
		}
		post := func() error {
			response, err := client.Post("https://127.0.0.1", "", nil)
			if err != nil {
				return err
			}
			require.Equal(t, 2, response.ProtoMajor)
			return response.Body.Close()
		}

		require.NoError(t, post())
		synctest.Wait()
		latest.Load().muted.Store(true)
		require.Error(t, post())
		require.NoError(t, post())
	})
}
