package webhook_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// An application delivers to its customers' endpoints. This example's server is on loopback, which
// must be allowed explicitly.
func ExampleNew() {
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		fmt.Println("received", r.Header.Get("webhook-id"))
	}))
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())

	secrets := map[string][]string{"acme": {"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}}
	transport, err := webhook.New(webhook.Config{
		Secrets: func(_ context.Context, d outbox.Delivery) ([]string, error) { return secrets[d.TenantID], nil },
		OnGone: func(_ context.Context, d outbox.Delivery) {
			fmt.Println("disable the endpoint of", d.TenantID)
		},
		AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
		Ports:           []int{portOf(server.URL)},
		TLS:             &tls.Config{RootCAs: roots},
	})
	if err != nil {
		panic(err)
	}

	d := outbox.Delivery{
		TenantID: "acme", Type: "order.created", Recipient: server.URL, Payload: json.RawMessage(`{"order":7}`),
		MessageID: "0195a0a0-0000-7000-8000-000000000001",
	}
	_, err = transport.Send(context.Background(), d)
	fmt.Println(err)
	// Every other internal address is blocked, such as this one for the same server.
	d.Recipient = fmt.Sprintf("https://0.0.0.0:%d/", portOf(server.URL))
	_, err = transport.Send(context.Background(), d)
	fmt.Println(err)
	// Output:
	// received 0195a0a0-0000-7000-8000-000000000001
	// <nil>
	// outbox: delivery failed: rejected/blocked_address
}

// Slack's webhooks take JSON with a text field. The URL is the secret, so the requests are not
// signed.
func ExampleNew_slack() {
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Printf("%s, signature %q\n", body, r.Header.Get("webhook-signature"))
	}))
	defer server.Close()

	slack := wire.FormatFunc(func(d outbox.Delivery) (wire.Wire, error) {
		order, err := outbox.Decode[struct{ Order int }](d)
		if err != nil {
			return wire.Wire{}, err
		}
		body, err := json.Marshal(map[string]string{"text": fmt.Sprintf("Order %d was paid", order.Order)})
		return wire.Wire{ContentType: "application/json", Body: body}, err
	})
	transport, err := webhook.New(webhook.Config{
		Format: slack, Ports: []int{portOf(server.URL)}, RoundTripper: server.Client().Transport,
	})
	if err != nil {
		panic(err)
	}
	_, err = transport.Send(context.Background(), outbox.Delivery{
		Recipient: server.URL, Payload: json.RawMessage(`{"order":7}`), MessageID: "0195a0a0-0000-7000-8000-000000000001",
	})
	fmt.Println(err)
	// Output:
	// {"text":"Order 7 was paid"}, signature ""
	// <nil>
}

// unresponsive stands for a network on which every request hangs.
type unresponsive struct{}

func (unresponsive) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// After three timeouts in a row, an endpoint's messages return at once, and leave the senders to
// other endpoints.
func ExampleConfig_cooldown() {
	transport, err := webhook.New(webhook.Config{
		Format: wire.Payload, RoundTripper: unresponsive{},
		Timeout: 100 * time.Millisecond, Cooldown: time.Minute,
	})
	if err != nil {
		panic(err)
	}
	d := outbox.Delivery{Recipient: "https://acme.invalid/hooks", MessageID: "0195a0a0-0000-7000-8000-000000000001"}
	for err == nil || policy.FailureOf(err).Code == "timeout" {
		_, err = transport.Send(context.Background(), d)
	}
	fmt.Println(err)
	fmt.Println("uses an attempt:", !policy.FailureOf(err).Unattempted)
	// Output:
	// outbox: delivery failed: deferred/endpoint_down
	// uses an attempt: false
}
