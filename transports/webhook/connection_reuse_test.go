package webhook_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// states counts the connections of an endpoint that have reached each state.
type states struct {
	mu     sync.Mutex
	counts map[http.ConnState]int
	change chan struct{}
}

// watch must be called before the endpoint has a connection.
func watch(e *endpoint) *states {
	s := &states{counts: map[http.ConnState]int{}, change: make(chan struct{}, 1000)}
	e.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		s.mu.Lock()
		s.counts[state]++
		s.mu.Unlock()
		s.change <- struct{}{}
	}
	return s
}

func (s *states) count(state http.ConnState) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts[state]
}

// wait waits until n connections have reached the state.
func (s *states) wait(t *testing.T, state http.ConnState, n int) {
	t.Helper()
	late := time.After(patience)
	for s.count(state) < n {
		select {
		case <-s.change:
		case <-late:
			require.Fail(t, "too few connections", "%v: %d, not %d", state, s.count(state), n)
		}
	}
}

// newWatched returns an endpoint and the states of its connections.
func newWatched(t *testing.T) (*endpoint, *states) {
	e := newUnstartedEndpoint(t)
	s := watch(e)
	e.StartTLS()
	return e, s
}

func TestConnectionsAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		idle time.Duration
		want int
	}{"off": {0, 5}, "on": {time.Minute, 1}} {
		t.Run(name, func(t *testing.T) {
			e, s := newWatched(t)
			cfg := e.config()
			cfg.IdleConnTimeout = c.idle
			transport := newTransport(t, cfg)
			for i := range 5 {
				require.NoError(t, send(t, transport, fmt.Sprintf("%s/%d", e.URL, i)))
			}
			require.Equal(t, c.want, s.count(http.StateNew))
			transport.CloseIdleConnections()
			s.wait(t, http.StateClosed, c.want)
			require.NoError(t, send(t, transport, e.URL), "it stays usable")
		})
	}
}

// TestKeptConnectionsAreOfOneHost reaches one server by three hosts.
func TestKeptConnectionsAreOfOneHost(t *testing.T) {
	e, s := newWatched(t)
	cfg := e.config()
	cfg.IdleConnTimeout = time.Minute
	cfg.Resolver = newNameserver(t, "127.0.0.1").resolver()
	transport := newTransport(t, cfg)
	for range 3 {
		for _, host := range []string{"example.com", "www.example.com", "127.0.0.1"} {
			require.NoError(t, send(t, transport, fmt.Sprintf("https://%s:%d/", host, e.port())))
		}
	}
	require.Equal(t, 3, s.count(http.StateNew))
}

func TestIdleConnectionsEnd(t *testing.T) {
	e, s := newWatched(t)
	cfg := e.config()
	cfg.IdleConnTimeout = 10 * time.Millisecond
	require.NoError(t, send(t, newTransport(t, cfg), e.URL))
	s.wait(t, http.StateClosed, 1)
}

// TestIdleConnectionsAreBounded makes four requests at once, so that four connections become idle.
func TestIdleConnectionsAreBounded(t *testing.T) {
	for name, c := range map[string]struct{ all, perHost, want int }{
		"per host": {0, 1, 1}, "in all": {2, 0, 2}, "default": {0, 0, 4},
	} {
		t.Run(name, func(t *testing.T) {
			e, s := newWatched(t)
			cfg := e.config()
			cfg.IdleConnTimeout, cfg.MaxIdleConns, cfg.MaxIdleConnsPerHost = time.Minute, c.all, c.perHost
			transport := newTransport(t, cfg)
			var arrived, done sync.WaitGroup
			arrived.Add(4)
			e.setAnswer(func(http.ResponseWriter, *http.Request) { arrived.Done(); arrived.Wait() })
			for range 4 {
				done.Add(1)
				go func() { defer done.Done(); _, _ = transport.Send(context.Background(), delivery(e.URL)) }()
			}
			done.Wait()
			s.wait(t, http.StateClosed, 4-c.want)
			transport.CloseIdleConnections()
			s.wait(t, http.StateClosed, 4)
		})
	}
}

// TestAKeptConnectionStaysWhereItWasChecked changes the address of a name while a connection is kept.
func TestAKeptConnectionStaysWhereItWasChecked(t *testing.T) {
	e := newEndpoint(t)
	dns := newNameserver(t, "127.0.0.1")
	cfg := e.config()
	cfg.IdleConnTimeout = time.Minute
	cfg.Resolver = dns.resolver()
	cfg.AllowedNetworks = onlyLocalhost
	transport := newTransport(t, cfg)
	recipient := fmt.Sprintf("https://example.com:%d/", e.port())
	require.NoError(t, send(t, transport, recipient))
	dns.set("0.0.0.0")
	require.NoError(t, send(t, transport, recipient))
	transport.CloseIdleConnections()
	require.Equal(t, "blocked_address", failure(t, send(t, transport, recipient)).Code)
	require.Len(t, e.received(), 2)
}

// TestConnectionsThatEndpointsClose has a server that closes each connection after its first answer
// without announcing it. An attempt may fail then, but only with an unknown outcome.
func TestConnectionsThatEndpointsClose(t *testing.T) {
	s := newRawServer(t, func(s *rawServer, conn net.Conn) {
		if s.read(bufio.NewReader(conn)) {
			_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
		}
	})
	cfg := s.config()
	cfg.IdleConnTimeout = time.Minute
	transport := newTransport(t, cfg)
	delivered, lost := 0, 0
	for range 500 {
		if err := send(t, transport, s.url()); err != nil {
			lost++
			require.Equal(
				t, policy.Failure{Category: "network", Code: "no_answer", OutcomeUnknown: true}, failure(t, err),
			)
			continue
		}
		delivered++
	}
	require.Equal(t, delivered, s.count(), "no request is read twice")
	require.Equal(t, 500, delivered+lost)
}

func TestSessionsAreResumed(t *testing.T) {
	e := newEndpoint(t)
	var resumed []bool
	e.setAnswer(func(_ http.ResponseWriter, r *http.Request) { resumed = append(resumed, r.TLS.DidResume) })
	transport := newTransport(t, e.config())
	for range 3 {
		require.NoError(t, send(t, transport, e.URL))
	}
	require.Equal(t, []bool{false, true, true}, resumed)
}

// TestSessionsStayAtTheirAddress has two servers with the same name and keys, so that either could
// resume the other's session.
func TestSessionsStayAtTheirAddress(t *testing.T) {
	first, second := newEndpoint(t), newEndpoint(t)
	var resumed []bool
	for _, e := range []*endpoint{first, second} {
		e.TLS.SetSessionTicketKeys([][32]byte{[32]byte([]byte(strings.Repeat("k", 32)))})
		e.setAnswer(func(_ http.ResponseWriter, r *http.Request) { resumed = append(resumed, r.TLS.DidResume) })
	}
	cfg := first.config()
	cfg.Ports = append(cfg.Ports, second.port())
	transport := newTransport(t, cfg)
	for _, e := range []*endpoint{first, second, first, second} {
		require.NoError(t, send(t, transport, e.URL))
	}
	require.Equal(t, []bool{false, false, true, true}, resumed)
}
