package transport

import (
	"context"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// WhatsApp and the cloud transports have such a test in their own packages.
func TestAResetStreamHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T, *httptest.Server) (_ outbox.Transport, recipient string){
		"Resend": func(t *testing.T, s *httptest.Server) (outbox.Transport, string) {
			sender, err := resend.New(resend.Config{APIKey: "re_test", BaseURL: s.URL, Client: s.Client()})
			require.NoError(t, err)
			return emailsBy(t, sender), "ana@example.test"
		},
		"webhook": func(t *testing.T, s *httptest.Server) (outbox.Transport, string) {
			transport, err := webhook.New(webhook.Config{
				Format: wire.Payload, RoundTripper: s.Client().Transport,
				Ports: []int{s.Listener.Addr().(*net.TCPAddr).Port},
			})
			require.NoError(t, err)
			return transport, s.URL
		},
	} {
		t.Run(name, func(t *testing.T) {
			server, requests := testnet.Resetting(t)
			transport, recipient := open(t, server)
			_, err := transport.Send(context.Background(), outbox.Delivery{
				Type: "welcome", Recipient: recipient, MessageID: "1", ProviderKey: "1", Payload: []byte("{}"),
			})
			require.True(t, policy.FailureOf(err).OutcomeUnknown, err)
			require.EqualValues(t, 1, requests.Load())
		})
	}
}
