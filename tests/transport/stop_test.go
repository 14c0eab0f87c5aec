package transport

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// stopper ends the context of a processor once the provider has received a request.
type stopper struct {
	stop     func()
	requests atomic.Int64
}

func (s *stopper) received() {
	s.requests.Add(1)
	s.stop()
}

// ServeHTTP takes a request and never responds.
func (s *stopper) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	s.received()
	<-r.Context().Done()
}

func (s *stopper) httpServer(t *testing.T) *httptest.Server {
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return server
}

// mailServer takes an email up to its last line and never confirms it.
func (s *stopper) mailServer(t *testing.T) (address string) {
	return tcpServer(t, func(conn net.Conn, r *bufio.Reader) {
		smtpUpTo(".")(conn, bufio.NewReader(io.TeeReader(r, &mailWatcher{ended: s.received})))
	})
}

// mailWatcher calls ended when the last line of an email is written to it.
type mailWatcher struct {
	text  strings.Builder
	ended func()
}

func (w *mailWatcher) Write(p []byte) (int, error) {
	w.text.Write(p)
	if strings.HasSuffix(w.text.String(), "\r\n.\r\n") {
		w.ended()
	}
	return len(p), nil
}

// The provider may have accepted the message, so AtMostOnce must not retry it.
func TestAStopSendsNothingTwiceAndOpensNoBreaker(t *testing.T) {
	t.Parallel()
	const mailbox = "ana@example.test"
	byResend := func(t *testing.T, s *stopper) (outbox.Transport, string) {
		return resendAt(t, s.httpServer(t).Listener.Addr().String()), mailbox
	}
	for name, c := range map[string]struct {
		messages int
		open     func(*testing.T, *stopper) (_ outbox.Transport, recipient string)
	}{
		"Resend":       {1, byResend},
		"Resend batch": {3, byResend},
		"SMTP": {1, func(t *testing.T, s *stopper) (outbox.Transport, string) {
			return smtpAt(t, s.mailServer(t)), mailbox
		}},
		"the first sender of a Fallback": {1, func(t *testing.T, s *stopper) (outbox.Transport, string) {
			address := s.httpServer(t).Listener.Addr().String()
			return emailsBy(t, email.Fallback(resendSender(t, address), resendSender(t, address))), mailbox
		}},
		"the second sender of a Fallback": {1, func(t *testing.T, s *stopper) (outbox.Transport, string) {
			down := email.SenderFunc(func(context.Context, email.Email) (string, error) {
				return "", &policy.Failure{Category: policy.CategoryNetwork, Code: "connect"}
			})
			second := resendSender(t, s.httpServer(t).Listener.Addr().String())
			return emailsBy(t, email.Fallback(down, second)), mailbox
		}},
		"WhatsApp": {1, func(t *testing.T, s *stopper) (outbox.Transport, string) {
			api := &whatsappAPI{Server: s.httpServer(t)}
			return api.transport(t)["whatsapp"], "+12025550102"
		}},
		"a webhook behind a Limit": {1, func(t *testing.T, s *stopper) (outbox.Transport, string) {
			limited, err := outbox.Limit(hangingWebhook(t, s), 100)
			require.NoError(t, err)
			return limited, deadURL
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			s := &stopper{stop: cancel}
			transport, recipient := c.open(t, s)
			r.Enqueue(c.messages, outbox.Message{Type: "welcome", Recipient: recipient})

			r.Processor(r.DB, outbox.ProcessorConfig{
				StopTimeout: time.Millisecond,
				Topics: map[string]outbox.TopicConfig{rig.Orders: {
					Transport: transport, AtMostOnce: true, Breaker: policy.Breaker{Failures: 1},
				}},
			}).ProcessAll(ctx)

			r.Await("the outcomes are recorded", func() bool { return r.Count("status = 'processing'") == 0 })
			require.Equal(t, c.messages, r.Count(
				"status = 'failed' AND last_error_category = 'outcome_unknown' AND last_error_code = 'stopped'",
			))
			require.EqualValues(t, 1, s.requests.Load())
			lanes, err := outbox.Lanes(r.DB)
			require.NoError(t, err)
			require.Empty(t, lanes)
		})
	}
}

// RoundTrip is ServeHTTP without a connection.
func (s *stopper) RoundTrip(r *http.Request) (*http.Response, error) {
	s.ServeHTTP(nil, r)
	return nil, r.Context().Err()
}

func hangingWebhook(t *testing.T, s *stopper) outbox.Transport {
	transport, err := webhook.New(webhook.Config{Format: wire.Payload, RoundTripper: s, Timeout: time.Minute})
	require.NoError(t, err)
	return transport
}

func TestStopsStartNoWebhookCooldown(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		const stops = 5
		r.Enqueue(1, outbox.Message{Recipient: deadURL})
		s := &stopper{}
		p := r.Processor(r.DB, outbox.ProcessorConfig{
			StopTimeout: 20 * time.Second, Transports: map[string]outbox.Transport{rig.Orders: hangingWebhook(t, s)},
		})
		for i := range stops {
			ctx, cancel := context.WithCancel(t.Context())
			s.stop = cancel
			p.ProcessOnce(ctx)
			cancel()
			require.EqualValues(t, i+1, s.requests.Load())
			r.MakeDue()
		}
		require.Equal(t, 1, r.Count("attempts = ? AND last_error_code = 'stopped'", stops))
	})
}
