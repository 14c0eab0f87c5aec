package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

const (
	// secret must reach nobody but its provider.
	secret        = "secret-123"
	hookSecret    = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	hookOldSecret = "whsec_C2FVsBQIhrscChlQIMV+b5sSYspob7oD"
)

// hooks is an endpoint on loopback with a certificate. The last element of the path selects the
// answer.
type hooks struct {
	*httptest.Server
	mu       sync.Mutex
	requests []hook
	redirect string // Location of 3xx answers
	ended    chan struct{}
}

type hook struct {
	path   string
	header http.Header
	body   []byte
}

func newHooks(t testing.TB) *hooks {
	h := &hooks{ended: make(chan struct{})}
	h.Server = httptest.NewTLSServer(h)
	t.Cleanup(func() { close(h.ended); h.Close() })
	return h
}

func (h *hooks) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	h.mu.Lock()
	h.requests = append(h.requests, hook{r.URL.Path, r.Header.Clone(), body})
	h.mu.Unlock()
	how := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	status, err := strconv.Atoi(how)
	switch {
	case how == "silence":
		select {
		case <-r.Context().Done():
		case <-h.ended:
		}
		panic(http.ErrAbortHandler) // a handler that returns sends an answer
	case how == "quota":
		w.Header().Set("X-RateLimit-Remaining", "0")
		w.Header().Set("X-RateLimit-Reset", strconv.FormatInt(time.Now().Add(10*time.Minute).Unix(), 10))
		w.WriteHeader(http.StatusTooManyRequests)
	case how == "reset":
		conn, _, _ := http.NewResponseController(w).Hijack()
		_ = conn.(*tls.Conn).NetConn().(*net.TCPConn).SetLinger(0)
		_ = conn.Close()
	case err == nil && status/100 == 3:
		http.Redirect(w, r, h.redirect, status)
	case err == nil:
		w.WriteHeader(status)
	}
}

// received returns the requests so far.
func (h *hooks) received() []hook {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]hook(nil), h.requests...)
}

func (h *hooks) port() int { return h.Listener.Addr().(*net.TCPAddr).Port }

// config returns a configuration that allows and trusts the endpoint.
func (h *hooks) config() webhook.Config {
	roots := x509.NewCertPool()
	roots.AddCert(h.Certificate())
	return webhook.Config{
		Secrets:         func(context.Context, outbox.Delivery) ([]string, error) { return []string{hookSecret}, nil },
		AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
		Ports:           []int{h.port()}, TLS: &tls.Config{RootCAs: roots},
	}
}

// deliverHooks enqueues a message to each URL, runs one round and returns the records by URL.
func deliverHooks(r *rig.Rig, cfg webhook.Config, urls ...string) map[string]outbox.Record {
	r.Helper()
	transport, err := webhook.New(cfg)
	require.NoError(r, err)
	for _, url := range urls {
		r.Enqueue(1, outbox.Message{Type: "order.created", Recipient: url, Payload: map[string]int{"order": 7}})
	}
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: transport}})
	require.Equal(r, len(urls), p.ProcessOnce(r.Context()).Claimed)
	records := map[string]outbox.Record{}
	for _, record := range r.Records() {
		records[record.Recipient] = record
	}
	return records
}

// requireEnd checks the state of a record after its first attempt.
func requireEnd(t testing.TB, record outbox.Record, status outbox.Status, category policy.Category, code string) {
	t.Helper()
	require.Equal(t, status, record.Status, record.Recipient)
	require.Equal(t, 1, record.Attempts, record.Recipient)
	if category == "" {
		require.Nil(t, record.LastErrorCategory, record.Recipient)
		return
	}
	require.Equal(t, string(category), *record.LastErrorCategory, record.Recipient)
	require.Equal(t, code, *record.LastErrorCode, record.Recipient)
}

func TestRedirectsAreNotFollowed(t *testing.T) {
	t.Parallel()
	r, inner, outer := rig.New(t), newHooks(t), newHooks(t)
	outer.redirect = inner.URL + "/200"
	cfg := outer.config()
	cfg.Ports = append(cfg.Ports, inner.port())

	records := deliverHooks(
		r, cfg, outer.URL+"/301", outer.URL+"/302", outer.URL+"/303", outer.URL+"/307", outer.URL+"/308",
	)

	for _, record := range records {
		requireEnd(t, record, outbox.StatusPending, policy.CategoryRejected, "redirect")
	}
	require.Len(t, outer.received(), 5)
	require.Empty(t, inner.received())
}

func TestInnerAddressesAreRefusedBeforeTheyAreConnectedTo(t *testing.T) {
	t.Parallel()
	r, inner := rig.New(t), newHooks(t)
	connected := make(chan net.Addr, 100)
	inner.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connected <- conn.RemoteAddr()
		}
	}
	cfg := inner.config()
	cfg.AllowedNetworks = nil
	cfg.Resolver = resolvesTo(t, "127.0.0.1")
	at := func(host string) string { return fmt.Sprintf("https://%s:%d/200", host, inner.port()) }
	// All of these lead to the test's own server.
	blocked := []string{at("127.0.0.1"), at("[::ffff:127.0.0.1]"), at("0.0.0.0"), at("hooks.invalid")}
	spelled := []string{at("2130706433"), at("0x7f000001"), at("0177.0.0.1"), at("127.1"), at("user:pass@127.0.0.1")}

	records := deliverHooks(r, cfg, append(blocked, spelled...)...)

	for _, url := range blocked {
		requireEnd(t, records[url], outbox.StatusPending, policy.CategoryRejected, "blocked_address")
	}
	for _, url := range spelled {
		requireEnd(t, records[url], outbox.StatusRejected, policy.CategoryRejected, "bad_url")
	}
	require.Empty(t, connected)
	require.Empty(t, inner.received())
}

func TestInnerAddressesCanBeAllowed(t *testing.T) {
	t.Parallel()
	r, inner := rig.New(t), newHooks(t)
	cfg := inner.config()
	cfg.Resolver = resolvesTo(t, "127.0.0.1")
	byAddress, byName := inner.URL+"/200", fmt.Sprintf("https://example.com:%d/200", inner.port())
	records := deliverHooks(r, cfg, byAddress, byName)
	requireEnd(t, records[byAddress], outbox.StatusSent, "", "")
	requireEnd(t, records[byName], outbox.StatusSent, "", "")
	require.Len(t, inner.received(), 2)
}

// TestAKeptConnectionIsReusedAndStillGuarded moves a name to an inner address while a
// connection to the endpoint is kept. The connection stays where it was checked, and the next one
// is refused.
func TestAKeptConnectionIsReusedAndStillGuarded(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	h, opened := newCountedHooks(t)
	dns := newNameserver(t, "127.0.0.1")
	cfg := h.config()
	cfg.IdleConnTimeout, cfg.Resolver = time.Minute, dns.resolver()
	cfg.AllowedNetworks = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	transport, err := webhook.New(cfg)
	require.NoError(t, err)
	defer transport.CloseIdleConnections()
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: transport}})
	round := func(host string) outbox.Record {
		url := fmt.Sprintf("https://%s:%d/200", host, h.port())
		r.Enqueue(1, outbox.Message{Type: "order.created", Recipient: url, Payload: 7})
		p.ProcessOnce(t.Context())
		all := r.Records()
		return all[len(all)-1]
	}

	for range 3 {
		requireEnd(t, round("example.com"), outbox.StatusSent, "", "")
	}
	require.Equal(t, int64(1), opened.Load(), "one connection for three messages")
	dns.set("0.0.0.0") // blocked, and a connection to it would reach the same server
	requireEnd(t, round("example.com"), outbox.StatusSent, "", "")
	requireEnd(t, round("www.example.com"), outbox.StatusPending, policy.CategoryRejected, "blocked_address")
	transport.CloseIdleConnections()
	requireEnd(t, round("example.com"), outbox.StatusPending, policy.CategoryRejected, "blocked_address")
	require.Equal(t, int64(1), opened.Load())
	require.Len(t, h.received(), 4)
}

// newCountedHooks returns an endpoint and the number of connections that it has accepted.
func newCountedHooks(t testing.TB) (*hooks, *atomic.Int64) {
	h, opened := &hooks{ended: make(chan struct{})}, new(atomic.Int64)
	h.Server = httptest.NewUnstartedServer(h)
	h.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	h.StartTLS()
	t.Cleanup(func() { close(h.ended); h.Close() })
	return h, opened
}

// nameserver resolves every name to one address, which can be changed, as an attacker's would.
type nameserver struct {
	net.PacketConn
	address atomic.Pointer[netip.Addr]
}

func newNameserver(t testing.TB, address string) *nameserver {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	n := &nameserver{PacketConn: server}
	n.set(address)
	ended := make(chan struct{})
	go func() { defer close(ended); n.serve() }()
	t.Cleanup(func() { _ = server.Close(); <-ended })
	return n
}

// resolvesTo returns a resolver that resolves every name to address.
func resolvesTo(t testing.TB, address string) *net.Resolver {
	return newNameserver(t, address).resolver()
}

func (n *nameserver) set(address string) {
	a := netip.MustParseAddr(address)
	n.address.Store(&a)
}

func (n *nameserver) resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", n.LocalAddr().String())
	}}
}

func (n *nameserver) serve() {
	query := make([]byte, 1500)
	for {
		size, from, err := n.ReadFrom(query)
		if err != nil {
			return
		}
		_, _ = n.WriteTo(n.answer(query[:size]), from)
	}
}

// answer repeats the question of a DNS query and answers it if it asks for an IPv4 address.
func (n *nameserver) answer(query []byte) []byte {
	end := 12
	for query[end] != 0 {
		end += int(query[end]) + 1
	}
	answer := append([]byte(nil), query[:end+5]...)
	copy(answer[2:12], []byte{0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
	if query[end+2] == 1 {
		answer[7] = 1
		answer = append(answer, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4)
		answer = append(answer, n.address.Load().AsSlice()...)
	}
	return answer
}

func TestAnswersAreToldApart(t *testing.T) {
	t.Parallel()
	r, h := rig.New(t), newHooks(t)
	closed := httptest.NewTLSServer(http.NotFoundHandler())
	closed.Close()
	cfg := h.config()
	cfg.Ports = append(cfg.Ports, closed.Listener.Addr().(*net.TCPAddr).Port)
	cfg.Timeout = 5 * time.Second // answers may be slow on a busy machine
	gone := make(chan string, 10)
	cfg.OnGone = func(_ context.Context, d outbox.Delivery) { gone <- d.Recipient }
	type end struct {
		status   outbox.Status
		category policy.Category
		code     string
	}
	want := map[string]end{
		h.URL + "/reset":   {outbox.StatusPending, policy.CategoryNetwork, "no_answer"},
		h.URL + "/silence": {outbox.StatusPending, policy.CategoryTimeout, "timeout"},
		closed.URL:         {outbox.StatusPending, policy.CategoryNetwork, "connect"},
		h.URL + "/410":     {outbox.StatusRejected, policy.CategoryRejected, "gone"},
		h.URL + "/429":     {outbox.StatusPending, policy.CategoryRateLimited, "429"},
	}
	add := func(e end, statuses ...string) {
		for _, status := range statuses {
			if e.category != "" {
				e.code = status
			}
			want[h.URL+"/"+status] = e
		}
	}
	add(end{status: outbox.StatusSent}, "200", "202", "204")
	add(end{status: outbox.StatusPending, category: policy.CategoryNetwork}, "408", "425", "500", "502", "503", "504")
	add(end{status: outbox.StatusPending, category: policy.CategoryRejected}, "400", "403", "404", "422")
	add(end{status: outbox.StatusRejected, category: policy.CategoryRejected}, "413", "415")
	urls := make([]string, 0, len(want))
	for url := range want {
		urls = append(urls, url)
	}

	records := deliverHooks(r, cfg, urls...)

	for url, e := range want {
		requireEnd(t, records[url], e.status, e.category, e.code)
	}
	require.Len(t, h.received(), len(want)-1, "one request each, and none to the closed server")
	require.Equal(t, h.URL+"/410", rig.Wait(r, "OnGone", gone))
	require.Empty(t, gone)
}

// TestAnEndpointsQuotaIsWaitedFor has one endpoint answer that its quota is used up for ten
// minutes. Its message is due after that, and the message to another endpoint is sent.
func TestAnEndpointsQuotaIsWaitedFor(t *testing.T) {
	t.Parallel()
	r, h := rig.New(t), newHooks(t)
	records := deliverHooks(r, h.config(), h.URL+"/quota", h.URL+"/200")
	limited := records[h.URL+"/quota"]
	requireEnd(t, limited, outbox.StatusPending, policy.CategoryRateLimited, "429")
	require.InDelta(t, 10*time.Minute, limited.DueAt.Sub(limited.UpdatedAt), float64(time.Minute))
	requireEnd(t, records[h.URL+"/200"], outbox.StatusSent, "", "")
}

// TestWebhookSignatures verifies two attempts at one message with the official library while the
// secret is changed.
func TestWebhookSignatures(t *testing.T) {
	t.Parallel()
	r, h := rig.New(t), newHooks(t)
	cfg := h.config()
	var asked []outbox.Delivery
	cfg.Secrets = func(_ context.Context, d outbox.Delivery) ([]string, error) {
		asked = append(asked, d) // one delivery at a time
		return []string{hookOldSecret, hookSecret}, nil
	}
	transport, err := webhook.New(cfg)
	require.NoError(t, err)
	receipt := r.Enqueue(1, outbox.Message{
		Type: "order.created", TenantID: "acme", Recipient: h.URL + "/503",
		Payload: map[string]string{"name": "<Ñandú> & \u2028"},
	})[0]
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: transport}})
	p.ProcessOnce(t.Context())
	r.MakeDue()
	p.ProcessOnce(t.Context())

	all := h.received()
	require.Len(t, all, 2)
	require.Equal(t, all[0].body, all[1].body)
	for _, got := range all {
		require.Equal(t, receipt.MessageID, got.header.Get("webhook-id"))
		for _, secret := range []string{hookSecret, hookOldSecret} {
			verifier, err := standardwebhooks.NewWebhook(secret)
			require.NoError(t, err)
			require.NoError(t, verifier.Verify(got.body, got.header))
			require.Error(t, verifier.Verify(append(got.body, ' '), got.header))
		}
		stranger, err := standardwebhooks.NewWebhook("whsec_" + strings.Repeat("A", 32))
		require.NoError(t, err)
		require.Error(t, stranger.Verify(got.body, got.header))
	}
	require.Len(t, asked, 2, "the secrets are looked up for each attempt")
	require.Equal(t, "acme", asked[0].TenantID)
}

// An endpoint must not see the headers of a message, which may hold the token of a session.
func TestSecurity_HeadersOfAMessageStayInside(t *testing.T) {
	r, h := rig.New(t), newHooks(t)
	app := rig.OpenGorm(t, postgres.Open(r.DSN), gorm.Config{})
	require.NoError(t, app.Use(outbox.Plugin{Headers: func(context.Context) map[string]string {
		return map[string]string{"X-Session": secret}
	}}))
	rig.Enqueue(t, app, outbox.Message{
		Topic: rig.Orders, Type: "order.created", Recipient: h.URL + "/200",
		Headers: map[string]string{"Authorization": secret, "Cookie": secret},
	})
	transport, err := webhook.New(h.config())
	require.NoError(t, err)
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: transport}})
	require.Equal(t, 1, p.ProcessOnce(t.Context()).Sent)

	got := h.received()
	require.Len(t, got, 1)
	require.NotContains(t, string(got[0].body), secret)
	for name, values := range got[0].header {
		require.NotContains(t, strings.Join(values, " "), secret, name)
	}
}

func TestBytesAreSentRawAndSigned(t *testing.T) {
	r, h := rig.New(t), newHooks(t)
	b := outbox.Bytes{ContentType: "application/x-protobuf", Data: []byte{0, 0xff, 0xc3, '\n'}}
	r.Enqueue(1, outbox.Message{Type: "order créé", Recipient: h.URL + "/200", Payload: b})
	cfg := h.config()
	cfg.MaxBody = len(b.Data) // it applies to the data, not to the stored form
	transport, err := webhook.New(cfg)
	require.NoError(t, err)
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: transport}})
	require.Equal(t, 1, p.ProcessOnce(t.Context()).Sent)

	got := h.received()[0]
	require.Equal(t, b, outbox.Bytes{ContentType: got.header.Get("Content-Type"), Data: got.body})
	require.Equal(t, "order%20cr%C3%A9%C3%A9", got.header.Get("webhook-type"))
	verifier, err := standardwebhooks.NewWebhook(hookSecret)
	require.NoError(t, err)
	require.NoError(t, verifier.Verify(got.body, got.header))
	require.Error(t, verifier.Verify([]byte{0, 0xfe, 0xc3, '\n'}, got.header))
}
