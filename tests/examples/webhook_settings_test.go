package examples

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type tokenKey struct{}

func oneEndpoint(cfg webhook.Config, load func() (url, token string)) (outbox.Transport, error) {
	cfg.Headers = func(ctx context.Context, _ outbox.Delivery) (http.Header, error) {
		return http.Header{"Authorization": {"Bearer " + ctx.Value(tokenKey{}).(string)}}, nil
	}
	hooks, err := webhook.New(cfg)
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		url, token := load()
		d.Recipient = url
		id, err := hooks.Send(context.WithValue(ctx, tokenKey{}, token), d)
		switch code := policy.FailureOf(err).Code; code {
		case "bad_url", "scheme_not_allowed", "port_not_allowed": // retry until it is corrected
			return "", &policy.Failure{Category: policy.CategoryCredentials, Code: code}
		}
		return id, err
	}), err
}

// tokenEndpoint is an endpoint that fails the test if it receives another endpoint's token.
type tokenEndpoint struct {
	url, token string
	port       int
	requests   atomic.Int64
}

func startTokenEndpoint(t *testing.T, token string, respond http.HandlerFunc) *tokenEndpoint {
	e := &tokenEndpoint{token: token}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "Bearer "+token, r.Header.Get("Authorization"))
		e.requests.Add(1)
		respond(w, r)
	}))
	t.Cleanup(server.Close)
	e.url, e.port = server.URL, int(netip.MustParseAddrPort(server.Listener.Addr().String()).Port())
	return e
}

// hookProcessor returns a processor with the recipe's transport, which may call these endpoints.
func hookProcessor(r *rig.Rig, load func() (url, token string), endpoints ...*tokenEndpoint) *outbox.Processor {
	cfg := webhook.Config{
		Format: wire.Payload, AllowHTTP: true,
		AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
	}
	for _, e := range endpoints {
		cfg.Ports = append(cfg.Ports, e.port)
	}
	transport, err := oneEndpoint(cfg, load)
	require.NoError(r, err)
	return r.Processor(r.DB, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"webhook": transport}})
}

func TestTheEndpointChangesDuringDelivery(t *testing.T) {
	oldHost := startTokenEndpoint(t, "old", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	newHost := startTokenEndpoint(t, "new", func(http.ResponseWriter, *http.Request) {})
	var saved atomic.Pointer[tokenEndpoint]
	saved.Store(oldHost)
	r := rig.New(t)
	p := hookProcessor(r, func() (url, token string) {
		e := saved.Swap(newHost) // the admin saves just after the first attempt has read the settings
		return e.url, e.token
	}, oldHost, newHost)
	r.Enqueue(3, outbox.Message{Topic: "webhook"})

	p.ProcessAll(t.Context())
	require.EqualValues(t, 1, oldHost.requests.Load())
	r.MakeDue()
	p.ProcessAll(t.Context())

	require.Equal(t, 3, r.Count("status = 'sent'"))
	require.EqualValues(t, 1, oldHost.requests.Load(), "the retry goes to the new host too")
	require.EqualValues(t, 3, newHost.requests.Load())
}

func TestEndpointSettingsThatDoNotWork(t *testing.T) {
	target := startTokenEndpoint(t, "token", func(http.ResponseWriter, *http.Request) {})
	moved := startTokenEndpoint(t, "token", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, target.url, http.StatusPermanentRedirect)
	})
	forbidden := startTokenEndpoint(t, "token", func(http.ResponseWriter, *http.Request) {})
	r := rig.New(t)
	for _, c := range []struct{ url, status, category, code string }{
		{"", "pending", "credentials", "bad_url"},
		{forbidden.url, "pending", "credentials", "port_not_allowed"},
		{strings.Replace(target.url, "//", "//shop:password@", 1), "pending", "credentials", "bad_url"},
		{moved.url, "pending", "rejected", "redirect"},
	} {
		r.Enqueue(1, outbox.Message{Topic: "webhook"})
		hookProcessor(r, func() (url, token string) { return c.url, "token" }, moved, target).ProcessOnce(t.Context())
		require.Equal(t, 1, r.Count("status = ? AND last_error_category = ? AND last_error_code = ?",
			c.status, c.category, c.code), c.code)
		r.Exec("DELETE FROM outbox")
	}
	require.Zero(t, target.requests.Load()+forbidden.requests.Load())
}
