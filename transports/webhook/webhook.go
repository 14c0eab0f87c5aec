// Package webhook delivers messages to HTTPS endpoints, such as those of customers. It signs them
// as Standard Webhooks (https://www.standardwebhooks.com). Each attempt is one POST to the URL in
// the message's recipient.
//
//	t, err := webhook.New(webhook.Config{Secrets: secretsOf})
//	…
//	outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"webhook": t}}
//
// Delivery is at least once. The header webhook-id holds the message id. It is the same for every
// attempt, so endpoints use it to recognise a repeated message. The header webhook-ordering-key
// holds the ordering key of a message that has one, percent-encoded like the attributes of
// CloudEvents. The signature does not cover it.
//
// # Responses
//
//	response                          category      class       code
//	2xx                               –             sent
//	410                               rejected      permanent   gone; OnGone is called
//	413 415                           rejected      permanent   the status; see PermanentStatuses
//	3xx                               rejected      transient   redirect; never followed
//	429                               rate_limited  transient   the status
//	other 4xx                         rejected      transient   the status
//	408 425 5xx, any other            network       transient   the status
//	none                              network       transient   dns, connect, tls, no_answer
//	none in time                      timeout       transient   timeout, canceled
//
// Standard Webhooks tries again after every status but 410. A load balancer responds with 403, 404
// or 405 while the application behind it restarts, and a 401 usually means that a secret is being
// rotated. A message that is too large or has the wrong type stays so.
//
// A transient response with Retry-After delays the message by that time, up to MaxRetryAfter. Other
// messages are not delayed. A 429 or 503 without Retry-After delays the message until the quota is
// available again, according to RateLimit, RateLimit-Reset or X-RateLimit-Reset. These headers are
// ignored if some of the quota remains. The reset is a number of seconds, or a Unix time if it is
// at least 1,000,000,000.
//
// # Messages that are not sent
//
// These failures are permanent and their category is rejected:
//
//   - bad_url: the recipient is not an absolute http or https URL, it contains a user or a
//     password, or its host is an unusual spelling of an IP address
//   - scheme_not_allowed, port_not_allowed
//   - body_too_large, bad_message_id, format_error, and the failures of the [wire.Format]
//
// The category of these is credentials:
//
//   - no_secret, bad_secret, bad_header: transient, at least one minute apart
//   - secrets_error, headers_error: transient, because the look-up failed
//
// # Addresses
//
// Customers choose the URLs, so an endpoint could be a server inside your own network. The
// transport therefore checks each address after the name is resolved and before it connects.
// Neither an unusual spelling nor a name whose address changes can bypass the check. It refuses
// the addresses that the IANA registries list as special: loopback, private, link-local (which
// includes the metadata service of clouds), shared, documentation, translated and multicast
// addresses. An address in 64:ff9b::/96 is judged by the IPv4 address that it contains. The
// transport ignores the proxy settings of the environment.
//
// A message to a refused address fails with the category rejected and the code blocked_address. The
// failure is transient, because the DNS record may be corrected. If the name has another address,
// its failure counts.
//
// # Chat systems
//
// Slack, Microsoft Teams and others have webhooks whose URL is their secret. Leave Secrets nil and
// set a Format that encodes their JSON. The requests are then not signed.
//
// # Connections
//
// Each attempt opens its own connection unless Config.IdleConnTimeout is set. A new TLS
// connection to the address of an earlier one resumes its session. Call
// [Transport.CloseIdleConnections] to close the connections that are kept.
//
// An attempt sends its request once. It is sent again only if it was assigned to a kept connection
// that was closed before any byte was written.
package webhook

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// Defaults of [Config].
const (
	DefaultTimeout       = 30 * time.Second
	DefaultMaxRetryAfter = time.Hour
	DefaultMaxBody       = 1 << 20
	DefaultUserAgent     = "gorm-outbox"

	DefaultMaxIdleConns        = 100
	DefaultMaxIdleConnsPerHost = 20
)

// The body of a response is read because some endpoints abort their work if the connection closes
// while they write.
const (
	maxAnswer = 64 << 10               // largest size of the headers, and bytes read of a body
	drainTime = 250 * time.Millisecond // time for reading the body
)

// Config configures a [Transport]. Secrets or Format is required.
type Config struct {
	// Secrets returns the secrets of the delivery's endpoint. It is called for each attempt, from
	// many goroutines at once. The request is signed with all of them, so an endpoint can change
	// from an old secret to a new one. A secret is one of these:
	//
	//   - "whsec_" and the base64 of 24 to 64 random bytes;
	//   - "whsk_" and the base64 of an ed25519 private key of 64 bytes, as in [ed25519.PrivateKey].
	//     The endpoint has only the public key;
	//   - a text without such a prefix, from an earlier system. It is decoded if it is base64.
	//
	// Nil means that requests are not signed. It requires a Format.
	//
	// Without a secret, the message is not sent and the failure has the code no_secret. An error is
	// transient with code secrets_error. An error that wraps a [policy.Failure] is used unchanged,
	// so the application can refuse messages to an endpoint that it has disabled.
	Secrets func(ctx context.Context, d outbox.Delivery) ([]string, error)

	// Format encodes the body. Nil means [wire.StandardWebhooks], which requires a Type. The
	// headers of the message are not sent, but a format may use them.
	Format wire.Format
	// MaxBody is the largest body in bytes. A larger one is refused with code body_too_large. Zero
	// means 1 MiB. The Standard Webhooks specification recommends less than 20 kB.
	MaxBody int
	// UserAgent is the User-Agent header, in printable ASCII. Empty means "gorm-outbox".
	UserAgent string
	// StaticHeaders are sent with each request. New refuses names and values that are not valid in
	// HTTP. It also refuses the headers that the application cannot set: Host, User-Agent,
	// Content-Type, Content-Length, Expect, webhook-*, ce-*, and headers for a single connection,
	// such as Connection and Transfer-Encoding.
	StaticHeaders http.Header
	// Headers returns more headers for the delivery's endpoint, such as Authorization. It is called
	// for each attempt, from many goroutines at once, so tokens can change. A header replaces the
	// static one with the same name. A header that New would refuse is a transient failure with
	// code bad_header. An error is transient with code headers_error. An error that wraps a
	// [policy.Failure] is used as it is. Values are never logged and never part of an error of this
	// package. Nil means none.
	Headers func(ctx context.Context, d outbox.Delivery) (http.Header, error)
	// Timeout is the longest time for one attempt. The attempt ends earlier if its context does. At
	// least 1 ms. Zero means 30 s.
	Timeout time.Duration

	// PermanentStatuses are the statuses, from 300 to 599, after which a message is not tried
	// again. Nil means [DefaultPermanentStatuses]. 410 is always permanent, even if the slice
	// is empty.
	PermanentStatuses []int
	// OnGone is called when an endpoint returns 410, which asks the sender to stop. The application
	// should disable the endpoint. The message is rejected whatever OnGone does. A panic is
	// recovered and stored in the Err of the failure. Nil means that nothing is called.
	OnGone func(ctx context.Context, d outbox.Delivery)
	// MaxRetryAfter is the longest delay that a response can request. Zero means 1 h.
	MaxRetryAfter time.Duration

	// AllowHTTP allows http URLs. Others on the network can read and change such requests,
	// including the headers of the application.
	AllowHTTP bool
	// Ports are the allowed ports, 1 to 65535. Empty means 443, and 80 if AllowHTTP is set.
	Ports []int
	// AllowedNetworks are networks that may be connected to although their addresses are special,
	// such as an internal network, or loopback in tests. IPv4 networks must not be written as
	// IPv4-mapped IPv6.
	AllowedNetworks []netip.Prefix
	// Resolver resolves host names. Nil means [net.DefaultResolver].
	Resolver *net.Resolver
	// TLS configures the client, for example its root certificates. Nil means the roots of the
	// system and at least TLS 1.2. New clones it and adds a cache of sessions if it has none.
	TLS *tls.Config
	// IdleConnTimeout is how long an idle connection is kept for the next message to the same
	// scheme, host and port. At least 1 ms. Zero means that connections are not kept, which suits
	// many endpoints with few messages each. Keep connections if a few endpoints receive many
	// messages: most attempts then need no handshake.
	//
	// Choose less than the idle timeout of the endpoints, which is 5 s for many servers. If an
	// endpoint closes a connection while a request is on its way, the attempt fails and its outcome
	// is unknown. A kept connection stays at its address when the DNS records of the host change.
	IdleConnTimeout time.Duration
	// MaxIdleConns is the largest number of idle connections to all hosts. Zero means 100.
	MaxIdleConns int
	// MaxIdleConnsPerHost is the largest number of idle connections to one scheme, host and port.
	// Zero means 20.
	MaxIdleConnsPerHost int

	// RoundTripper makes the requests instead of the transport's own client. It replaces
	// AllowedNetworks, Resolver, TLS and IdleConnTimeout, which must not be set. Addresses are not
	// checked, so use it with an egress proxy that checks them. Redirects are not followed. The
	// outcome of an attempt without a response is always unknown.
	RoundTripper http.RoundTripper
}

// DefaultPermanentStatuses returns the statuses with which endpoints refuse a message for good:
// 410, 413 and 415.
func DefaultPermanentStatuses() []int { return []int{410, 413, 415} }

// Transport is an [outbox.Transport] for webhooks. Its methods are safe for concurrent use.
type Transport struct {
	cfg       Config          // with defaults
	own       *http.Transport // nil if the application configured a RoundTripper
	permanent map[int]bool    // PermanentStatuses and 410
}

var _ outbox.Transport = (*Transport)(nil)

// New validates cfg and returns a transport. It opens no connection. The error wraps
// [outbox.ErrInvalid] and lists all problems.
func New(cfg Config) (*Transport, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	t := &Transport{cfg: cfg.withDefaults(), permanent: map[int]bool{http.StatusGone: true}}
	for _, status := range t.cfg.PermanentStatuses {
		t.permanent[status] = true
	}
	if t.cfg.RoundTripper == nil {
		t.own = newRoundTripper(t.cfg, newDialer(t.cfg))
		t.cfg.RoundTripper = t.own
	}
	return t, nil
}

// CloseIdleConnections closes the idle connections of the transport. Call it after the processor
// has stopped. The transport remains usable. It does not close connections of
// Config.RoundTripper.
func (t *Transport) CloseIdleConnections() {
	if t.own != nil {
		t.own.CloseIdleConnections()
	}
}

// Send makes at most one request. The external id is always empty because endpoints return none.
func (t *Transport) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	limited, cancel := context.WithTimeout(ctx, t.cfg.Timeout)
	defer cancel()
	request, err := t.request(limited, d)
	if err != nil {
		return "", atEnd(ctx, limited, err)
	}
	response, err := t.do(request, cancel)
	if err != nil {
		return "", atEnd(ctx, limited, err)
	}
	return "", t.judge(ctx, response, d)
}

// request builds the request. Messages are refused here, before anything is sent.
func (t *Transport) request(ctx context.Context, d outbox.Delivery) (*http.Request, error) {
	if err := t.checkURL(d.Recipient); err != nil {
		return nil, err
	}
	w, err := t.encode(d)
	if err != nil {
		return nil, err
	}
	body := bytes.NewReader(w.Body)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Recipient, body)
	if err != nil {
		return nil, refused("bad_url")
	}
	if err := t.addHeaders(ctx, request.Header, d); err != nil {
		return nil, err
	}
	if err := t.setHeaders(request.Header, w); err != nil {
		return nil, err
	}
	if d.OrderingKey != "" {
		request.Header.Set("webhook-ordering-key", percentEncode(d.OrderingKey))
	}
	return request, t.sign(ctx, request.Header, d, w.Body)
}

// do makes the request and returns the response with its body read and closed. It tries another
// connection if a kept one was closed before anything was written. cancel ends the request.
func (t *Transport) do(request *http.Request, cancel func()) (*http.Response, error) {
	if err := request.Context().Err(); err != nil {
		return nil, noAnswer(err, false)
	}
	for {
		p := progress{foreign: t.own == nil}
		response, err := t.roundTrip(request, &p)
		switch {
		case err == nil:
			drain(response, cancel)
			return response, nil
		case request.Context().Err() != nil || !p.stale():
			return nil, noAnswer(err, p.sent())
		}
	}
}

func (t *Transport) roundTrip(request *http.Request, p *progress) (*http.Response, error) {
	r := request.WithContext(withAttempt(httptrace.WithClientTrace(request.Context(), p.trace())))
	body, err := request.GetBody()
	if err != nil {
		return nil, err
	}
	// Without GetBody, net/http does not repeat a request that the endpoint may have read. It would
	// do so for one with an Idempotency-Key header.
	r.Body, r.GetBody = io.NopCloser(body), nil
	return t.cfg.RoundTripper.RoundTrip(r)
}

// drain reads and closes the body. It ignores errors because the status alone decides the outcome.
func drain(response *http.Response, cancel func()) {
	// The body of 101 is the connection itself, which does not end with the context.
	if response.StatusCode != http.StatusSwitchingProtocols {
		late := time.AfterFunc(drainTime, cancel)
		defer late.Stop()
		_, _ = io.CopyN(io.Discard, response.Body, maxAnswer)
	}
	_ = response.Body.Close()
}
