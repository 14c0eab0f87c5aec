package network

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// echo returns a connection through a proxy to a server that returns what it receives.
func echo(t testing.TB, delay time.Duration) (net.Conn, *Proxy) {
	t.Helper()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		if conn, err := server.Accept(); err == nil {
			defer conn.Close()
			_, _ = io.Copy(conn, conn)
		}
	}()
	p, err := Start(server.Addr().String(), delay)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	conn, err := net.Dial("tcp", p.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn, p
}

func TestDataArrivesWholeAndNoSoonerThanTheDelay(t *testing.T) {
	const delay = 20 * time.Millisecond
	conn, p := echo(t, delay)
	sent := bytes.Repeat([]byte("0123456789a"), 100_000)
	began := time.Now()
	go func() { _, _ = conn.Write(sent) }()
	got := make([]byte, len(sent))
	_, err := io.ReadFull(conn, got[:1])
	require.NoError(t, err)
	require.GreaterOrEqual(t, time.Since(began), delay)
	_, err = io.ReadFull(conn, got[1:])
	require.NoError(t, err)
	require.True(t, bytes.Equal(sent, got))

	p.Close()
	_, err = conn.Read(got)
	require.Error(t, err, "Close ends open connections")
}

// BenchmarkRoundTrip shows how close the proxy comes to its delay of a millisecond.
func BenchmarkRoundTrip(b *testing.B) {
	conn, _ := echo(b, time.Millisecond)
	one := []byte{1}
	for b.Loop() {
		_, err := conn.Write(one)
		require.NoError(b, err)
		_, err = conn.Read(one)
		require.NoError(b, err)
	}
}
