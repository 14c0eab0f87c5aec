// Package network is a loopback proxy that makes round trips longer without limiting the bandwidth.
package network

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// threads is more than the connections of any contender. Each can block a thread in sleepUntil,
// which the Go scheduler would otherwise notice only after a while.
const threads = 64

// Proxy forwards connections to one server.
type Proxy struct {
	listener net.Listener
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// Start starts a proxy for the server at target (host:port) that holds back everything a client
// sends for the given delay. It raises GOMAXPROCS, so it is not for a measured process.
func Start(target string, delay time.Duration) (*Proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("network: %w", err)
	}
	runtime.GOMAXPROCS(max(threads, runtime.NumCPU()))
	ctx, stop := context.WithCancel(context.Background())
	p := &Proxy{listener: listener, stop: stop}
	p.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { forward(ctx, client, target, delay) })
		}
	})
	return p, nil
}

// Addr returns the address to connect to instead of the server's.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Close ends all connections and waits for them.
func (p *Proxy) Close() {
	_ = p.listener.Close() // fails only if it is closed already
	p.stop()
	p.running.Wait()
}

// packet is data on its way to the server.
type packet struct {
	data []byte
	due  time.Time
}

// forward serves one client until either side or ctx ends the connection. The client sees any error
// as a closed connection.
func forward(ctx context.Context, client net.Conn, target string, delay time.Duration) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		defer client.Close()
		_, _ = io.Copy(client, server)
	})
	packets := make(chan packet, 256)
	defer close(packets)
	running.Go(func() {
		defer server.Close()
		for p := range packets {
			sleepUntil(p.due)
			_, _ = server.Write(p.data) // after an error, the copy above ends the connection
		}
	})
	for buffer := make([]byte, 64<<10); err == nil; {
		var n int
		if n, err = client.Read(buffer); n > 0 {
			packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}
}

// sleepUntil blocks its thread, because Go's timers can be a whole millisecond late.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		timeout := unix.NsecToTimeval(left.Nanoseconds())
		_, _ = unix.Select(0, nil, nil, nil, &timeout) // a signal ends it early
	}
}
