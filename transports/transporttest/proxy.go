package transporttest

import (
	"net"
	"sync"
	"testing"
)

// Proxy forwards connections from a transport to a real server on loopback and simulates network
// faults. It forwards everything until told otherwise.
type Proxy struct {
	server   string // address of the server
	listener net.Listener
	running  sync.WaitGroup

	mu            sync.Mutex
	moved         *sync.Cond // signals a change of held, refuse or ended
	held          bool       // data from the server is held back
	refuse, ended bool
	breakAfter    *int                  // see Break; nil: no break is due
	links         map[net.Conn]net.Conn // from the client's connection to the server's
}

// NewProxy returns a proxy for the server at this address. The proxy stops at the end of the test.
func NewProxy(t testing.TB, server string) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("transporttest: %v", err)
	}
	p := &Proxy{server: server, listener: listener, links: map[net.Conn]net.Conn{}}
	p.moved = sync.NewCond(&p.mu)
	p.running.Add(1)
	go p.accept()
	t.Cleanup(func() {
		p.set(func() { p.ended = true })
		_ = listener.Close()
		p.Cut()
		p.running.Wait()
	})
	return p
}

// Addr returns the address to which the transport connects.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Pass makes the proxy forward everything, including the data that it held back.
func (p *Proxy) Pass() { p.set(func() { p.held, p.refuse = false, false }) }

// Hold makes the proxy hold back data from the server. Data from the client still arrives, so the
// server executes requests whose response the client never receives.
func (p *Proxy) Hold() { p.set(func() { p.held, p.refuse = true, false }) }

// Refuse makes the proxy close all existing and new connections.
func (p *Proxy) Refuse() {
	p.set(func() { p.held, p.refuse = false, true })
	p.Cut()
}

// Break makes the proxy close the next connection on which the server sends data, after it has
// forwarded n bytes of that data. Later responses pass.
func (p *Proxy) Break(n int) { p.set(func() { p.breakAfter = &n }) }

// Cut closes the existing connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for client, server := range p.links {
		_ = client.Close()
		_ = server.Close()
	}
}

func (p *Proxy) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.moved.Broadcast()
}

func (p *Proxy) accept() {
	defer p.running.Done()
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.server)
		if err != nil {
			_ = client.Close()
			continue
		}
		p.link(client, server)
	}
}

// link forwards data between both sides until one of them closes.
func (p *Proxy) link(client, server net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refuse || p.ended {
		_ = client.Close()
		_ = server.Close()
		return
	}
	p.links[client] = server
	p.running.Add(2)
	go p.copy(server, client, func(n int) (int, bool) { return n, false })
	go p.copy(client, server, p.wait)
}

// copy forwards data. For each piece, before returns how much of it passes, and whether that is the
// last.
func (p *Proxy) copy(to, from net.Conn, before func(n int) (pass int, last bool)) {
	defer p.running.Done()
	defer p.unlink(to, from)
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			n, last := before(n)
			if _, err := to.Write(buf[:n]); err != nil || last {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// wait blocks while data is held back, and returns what passes of n bytes from the server.
func (p *Proxy) wait(n int) (pass int, last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.held && !p.ended {
		p.moved.Wait()
	}
	if p.breakAfter == nil {
		return n, false
	}
	n, p.breakAfter = min(n, *p.breakAfter), nil
	return n, true
}

func (p *Proxy) unlink(a, b net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = a.Close()
	_ = b.Close()
	delete(p.links, a)
	delete(p.links, b)
}
