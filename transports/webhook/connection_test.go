package webhook_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/stretchr/testify/require"
)

// connections are the values of IdleConnTimeout that tests run with.
var connections = map[string]time.Duration{"new connections": 0, "kept connections": time.Minute}

// rawServer passes each connection to a function and counts the requests that read has read.
type rawServer struct {
	net.Listener
	mu       sync.Mutex
	requests int
	open     map[net.Conn]bool
}

func newRawServer(t *testing.T, handle func(s *rawServer, conn net.Conn)) *rawServer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &rawServer{Listener: l, open: map[net.Conn]bool{}}
	var all sync.WaitGroup
	all.Add(1)
	go func() {
		defer all.Done()
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			s.mu.Lock()
			s.open[conn] = true
			s.mu.Unlock()
			all.Add(1)
			go func() {
				defer all.Done()
				defer conn.Close()
				handle(s, conn)
			}()
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		s.mu.Lock()
		for conn := range s.open {
			_ = conn.Close()
		}
		s.mu.Unlock()
		all.Wait()
	})
	return s
}

func (s *rawServer) url() string { return "http://" + s.Addr().String() + "/" }

func (s *rawServer) config() webhook.Config {
	return webhook.Config{
		Secrets: fixed(secret), AllowHTTP: true, Ports: []int{s.Addr().(*net.TCPAddr).Port}, AllowedNetworks: loopback,
	}
}

// read reads one request and reports whether there was one.
func (s *rawServer) read(r *bufio.Reader) bool {
	request, err := http.ReadRequest(r)
	if err != nil {
		return false
	}
	_, _ = io.Copy(io.Discard, request.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	return true
}

func (s *rawServer) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

// answers reads a request, writes text and closes the connection.
func answers(text string) func(*rawServer, net.Conn) {
	return func(s *rawServer, conn net.Conn) {
		if s.read(bufio.NewReader(conn)) {
			_, _ = io.WriteString(conn, text)
		}
	}
}

// answersAndStays reads a request, writes text and leaves the connection open.
func answersAndStays(text string) func(*rawServer, net.Conn) {
	return func(s *rawServer, conn net.Conn) {
		answers(text)(s, conn)
		_, _ = io.Copy(io.Discard, conn)
	}
}

// drips writes a byte at a time.
func drips(text string) func(*rawServer, net.Conn) {
	return func(s *rawServer, conn net.Conn) {
		s.read(bufio.NewReader(conn))
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			if _, err := io.WriteString(conn, text[i%len(text):i%len(text)+1]); err != nil {
				return
			}
			<-tick.C
		}
	}
}

// TestOneAttemptIsOneRequest resets the connection at every second request. net/http would repeat some
// of these requests.
func TestOneAttemptIsOneRequest(t *testing.T) {
	for _, name := range []string{"new connections", "kept connections", "kept connections of a RoundTripper"} {
		t.Run(name, func(t *testing.T) {
			var reused atomic.Int64
			s := newRawServer(t, func(s *rawServer, conn net.Conn) {
				r := bufio.NewReader(conn)
				for first := true; s.read(r); first = false {
					if !first {
						reused.Add(1)
					}
					if s.count()%2 == 0 {
						_ = conn.(*net.TCPConn).SetLinger(0) // reset
						return
					}
					_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
				}
			})
			cfg := s.config()
			cfg.IdleConnTimeout = connections[name]
			cfg.StaticHeaders = http.Header{"Idempotency-Key": {"key"}} // net/http repeats a POST with it
			if name == "kept connections of a RoundTripper" {
				pool := &http.Transport{}
				t.Cleanup(pool.CloseIdleConnections)
				cfg.AllowedNetworks, cfg.RoundTripper = nil, pool
			}
			requireOneEach(t, newTransport(t, cfg), s)
			require.Equal(t, name != "new connections", reused.Load() > 0)
		})
	}
}

// requireOneEach makes 20 attempts and checks that every second one fails.
func requireOneEach(t *testing.T, transport outbox.Transport, s *rawServer) {
	t.Helper()
	for i := range 20 {
		err := send(t, transport, s.url())
		require.Equal(t, i+1, s.count())
		if i%2 == 0 {
			require.NoError(t, err)
			continue
		}
		require.Equal(
			t, policy.Failure{Category: policy.CategoryNetwork, Code: "no_answer", OutcomeUnknown: true},
			failure(t, err),
		)
	}
}

func TestBrokenAnswers(t *testing.T) {
	unknown := policy.Failure{Category: policy.CategoryNetwork, Code: "no_answer", OutcomeUnknown: true}
	for name, text := range map[string]string{
		"none": "", "garbage": "\x00\xff\x00\r\n\r\n", "no HTTP": "220 mail.example ESMTP\r\n",
		"cut":    "HTTP/1.1 200 OK\r\nContent-Le",
		"status": "HTTP/1.1 abc OK\r\n\r\n", "endless status": "HTTP/1.1 200 " + string(make([]byte, 1<<20)),
		"header of 1 MiB": "HTTP/1.1 200 OK\r\nA: " + strings.Repeat("a", 1<<20) + "\r\n\r\n",
		"length":          "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
	} {
		eachWay(t, name, answers(text), func(t *testing.T, s *rawServer, err error) {
			require.Equal(t, unknown, failure(t, err))
			require.Equal(t, 1, s.count())
		})
	}
	for name, text := range map[string]string{
		"body cut short":  "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nabc",
		"broken chunks":   "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
		"body of 1 MiB":   "HTTP/1.1 200 OK\r\n\r\n" + string(make([]byte, 1<<20)),
		"two answers":     "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\nHTTP/1.1 500 No\r\n\r\n",
		"no gzip in gzip": "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 3\r\n\r\nabc",
		"hints before":    "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n",
		"chunks": "HTTP/1.1 200 OK\r\nTransfer-Encoding: " +
			"chunked\r\n\r\n3;a=b\r\nabc\r\n0\r\nTrailer: x\r\n\r\n",
	} {
		eachWay(t, name, answers(text), func(t *testing.T, _ *rawServer, err error) { require.NoError(t, err) })
	}
}

// eachWay sends a message to a server, once with a new and once with a kept connection.
func eachWay(t *testing.T, name string, handle func(*rawServer, net.Conn), check func(*testing.T, *rawServer, error)) {
	for kind, idle := range connections {
		t.Run(name+"/"+kind, func(t *testing.T) {
			s := newRawServer(t, handle)
			cfg := s.config()
			cfg.IdleConnTimeout = idle
			check(t, s, send(t, newTransport(t, cfg), s.url()))
		})
	}
}

// TestSlowBodies has servers that send a status at once and a body that never ends.
func TestSlowBodies(t *testing.T) {
	for name, handle := range map[string]func(*rawServer, net.Conn){
		"none":      answersAndStays("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n"),
		"unending":  answersAndStays("HTTP/1.1 200 OK\r\n\r\nabc"),
		"switching": answersAndStays("HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\n"),
	} {
		began := time.Now()
		eachWay(t, name, handle, func(t *testing.T, _ *rawServer, err error) {
			require.Less(t, time.Since(began), patience/2)
			if name == "switching" {
				require.Equal(t, "101", failure(t, err).Code)
				return
			}
			require.NoError(t, err)
		})
	}
}

func TestHanging(t *testing.T) {
	stays := func(_ *rawServer, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
	for name, c := range map[string]struct {
		handle func(*rawServer, net.Conn)
		scheme string
		sent   bool
	}{
		"never greets":   {stays, "https", false},
		"never answers":  {stays, "http", true},
		"half a header":  {answersAndStays("HTTP/1.1 200 OK\r\nContent-"), "http", true},
		"byte by byte":   {drips("HTTP/1.1 200 OK and on and on"), "http", true},
		"hints for ever": {drips("HTTP/1.1 103 Early Hints\r\n\r\n"), "http", true},
	} {
		t.Run(name, func(t *testing.T) {
			// serve calls reached when the client's first bytes have arrived.
			serve := func(reached func()) (webhook.Config, string) {
				s := newRawServer(t, func(s *rawServer, conn net.Conn) {
					c.handle(s, notifyingConn{conn, sync.OnceFunc(reached)})
				})
				return s.config(), c.scheme + "://" + s.Addr().String()
			}
			want := policy.Failure{Category: policy.CategoryTimeout, Code: "timeout", OutcomeUnknown: c.sent}
			ctx, expire := testnet.Expiring(t)
			cfg, url := serve(func() { time.AfterFunc(150*time.Millisecond, expire) })
			requireEnds(t, ctx, cfg, url, want)

			// The transport's own Timeout is real, so an attempt counts only if it got that far.
			var reached atomic.Bool
			cfg, url = serve(func() { reached.Store(true) })
			cfg.Timeout = 150 * time.Millisecond
			got := sendToTheEnd(t, context.Background(), cfg, url)
			for tries := 1; !reached.Load() && tries < 20; tries++ {
				got = sendToTheEnd(t, context.Background(), cfg, url)
			}
			require.Equal(t, want, got)

			cancelled, cancel := context.WithCancel(context.Background())
			defer cancel()
			cfg, url = serve(func() { time.AfterFunc(150*time.Millisecond, cancel) })
			want.Code = "canceled"
			requireEnds(t, cancelled, cfg, url, want)
		})
	}
}

// notifyingConn calls a function whenever it has read something.
type notifyingConn struct {
	net.Conn
	read func()
}

func (c notifyingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.read()
	}
	return n, err
}

func requireEnds(t *testing.T, ctx context.Context, cfg webhook.Config, url string, want policy.Failure) {
	t.Helper()
	require.Equal(t, want, sendToTheEnd(t, ctx, cfg, url))
}

// sendToTheEnd checks that Send ends after about 150 ms. The upper limit allows for a busy machine.
func sendToTheEnd(t *testing.T, ctx context.Context, cfg webhook.Config, url string) policy.Failure {
	t.Helper()
	began := time.Now()
	_, err := newTransport(t, cfg).Send(ctx, delivery(url))
	took := time.Since(began)
	require.Equal(t, policy.Transient, policy.Classify(err))
	require.Greater(t, took, 100*time.Millisecond)
	require.Less(t, took, 2*time.Second)
	return failure(t, err)
}

// TestNothingWasSent makes attempts that fail before the request is written.
func TestNothingWasSent(t *testing.T) {
	s := newRawServer(t, answers(""))
	cfg, down := s.config(), "http://"+testnet.Refusing(t)
	cfg.Ports = []int{portOf(down)}
	f := failure(t, send(t, newTransport(t, cfg), down))
	require.Equal(t, policy.Failure{Category: policy.CategoryNetwork, Code: "connect"}, f)

	refusing := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, fmt.Errorf("no nameserver for %s", secret)
	}}
	cfg.Resolver = refusing
	f = failure(t, send(t, newTransport(t, cfg), fmt.Sprintf("http://hooks.invalid:%d", cfg.Ports[0])))
	require.Equal(t, policy.Failure{Category: policy.CategoryNetwork, Code: "dns"}, f)

	silent := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	cfg.Resolver, cfg.Timeout = silent, 150*time.Millisecond
	requireEnds(t, context.Background(), cfg, fmt.Sprintf("http://hooks.invalid:%d", cfg.Ports[0]),
		policy.Failure{Category: policy.CategoryTimeout, Code: "timeout"})
}

// TestNothingIsLogged has endpoints that send unsolicited data, which net/http would log.
func TestNothingIsLogged(t *testing.T) {
	var logged bytes.Buffer
	log.SetOutput(&logged)
	defer log.SetOutput(os.Stderr)
	const empty, unasked = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 500 " + secret + "\r\n\r\n"
	for name, c := range map[string]struct{ with, later string }{
		"with the answer": {empty + unasked, ""},
		"after a body":    {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc" + unasked, ""},
		"after chunks":    {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n" + unasked, ""},
		"later":           {empty, unasked},
	} {
		ended, idle := make(chan struct{}, 10), make(chan struct{}, 10)
		handle := func(s *rawServer, conn net.Conn) {
			answers(c.with)(s, conn)
			if c.later != "" {
				<-idle
				_, _ = io.WriteString(conn, c.later)
			}
			_, _ = io.Copy(io.Discard, conn)
			ended <- struct{}{}
		}
		eachWay(t, name, handle, func(t *testing.T, _ *rawServer, err error) {
			require.NoError(t, err)
			idle <- struct{}{}
			select {
			case <-ended: // net/http logs before it closes the connection
			case <-time.After(patience):
				require.Fail(t, "the connection is still open")
			}
		})
	}
	require.Empty(t, logged.String())
}

// TestConnectingEndsWithTheAttempt has a server that never completes the TLS handshake. net/http would
// continue to wait for it.
func TestConnectingEndsWithTheAttempt(t *testing.T) {
	left := make(chan struct{})
	ctx, expire := testnet.Expiring(t)
	s := newRawServer(t, func(_ *rawServer, conn net.Conn) {
		_, _ = io.Copy(io.Discard, notifyingConn{conn, expire})
		close(left)
	})
	_, err := newTransport(t, s.config()).Send(ctx, delivery("https://"+s.Addr().String()))
	require.Equal(t, "timeout", failure(t, err).Code)
	select {
	case <-left:
	case <-time.After(5 * time.Second): // connectTimeout is 10 s
		require.Fail(t, "the connection outlives its attempt")
	}
}
