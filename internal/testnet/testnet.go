// Package testnet keeps tests from connecting to addresses that they did not set up, even when the
// code under test is broken.
package testnet

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
)

// Offline makes every DNS lookup of this process fail and turns off HTTP proxies, so that a client
// which falls back to a provider's real host cannot reach it. Call it from an init function or
// TestMain.
func Offline() {
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("testnet: tests do not use DNS")
	}
	for _, name := range []string{"NO_PROXY", "no_proxy"} {
		_ = os.Setenv(name, "*") // fails only for an invalid name
	}
}

// Refusing returns a host:port on 127.0.0.1 that refuses connections. The port is the local end of
// a connection that stays open until the test ends, so no server can start listening on it.
func Refusing(t testing.TB) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	// Binding explicitly keeps the kernel from sharing the port with other outgoing connections.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}
