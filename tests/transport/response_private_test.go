package transport

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// overHTTP returns a transport with IncludeResponse that calls a server through an application's
// RoundTripper, and a recipient for it.
type overHTTP func(t *testing.T, server *httptest.Server, via http.RoundTripper) (outbox.Transport, string)

var httpTransports = map[string]overHTTP{
	"resend": func(t *testing.T, server *httptest.Server, via http.RoundTripper) (outbox.Transport, string) {
		sender, err := resend.New(resend.Config{
			APIKey: echoedToken, BaseURL: server.URL, Client: &http.Client{Transport: via}, IncludeResponse: true,
		})
		require.NoError(t, err)
		return plainEmails(t, sender), "ana@example.test"
	},
	"whatsapp":       whatsAppOverHTTP(false),
	"whatsapp queue": whatsAppOverHTTP(true),
	"webhook": func(t *testing.T, server *httptest.Server, via http.RoundTripper) (outbox.Transport, string) {
		transport, err := webhook.New(webhook.Config{
			Secrets:   func(context.Context, outbox.Delivery) ([]string, error) { return []string{signingSecret}, nil },
			AllowHTTP: true, Ports: []int{listenerPort(server.Listener)}, RoundTripper: via, IncludeResponse: true,
		})
		require.NoError(t, err)
		return transport, server.URL + echoedPath
	},
}

func whatsAppOverHTTP(queue bool) overHTTP {
	return func(t *testing.T, server *httptest.Server, via http.RoundTripper) (outbox.Transport, string) {
		sender, err := whatsapp.Cloud(whatsapp.CloudConfig{
			BaseURL: server.URL, Client: &http.Client{Transport: via}, Queue: queue, IncludeResponse: true,
		})
		require.NoError(t, err)
		transport, err := whatsapp.New(whatsapp.Config{
			Sender: sender,
			Credentials: func(context.Context, string) (*whatsapp.Credentials, error) {
				return &whatsapp.Credentials{PhoneNumberID: "106540352242922", Token: echoedToken}, nil
			},
			Params: func(context.Context, outbox.Delivery) (whatsapp.Template, error) {
				return whatsapp.Template{Language: "en"}, nil
			},
		})
		require.NoError(t, err)
		return transport, "+12025550100"
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func serve(t *testing.T, handle http.HandlerFunc) *httptest.Server {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server
}

// storedTexts makes one attempt at a message for each recipient, and returns their error texts.
func storedTexts(t *testing.T, transport outbox.Transport, recipients ...string) (texts []string) {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	for _, recipient := range recipients {
		rig.Enqueue(t, db, outbox.Message{Topic: "out", Type: "hello", Recipient: recipient})
	}
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"out": transport},
		Logger:     slog.New(slog.DiscardHandler),
		ErrorText: func(err error) string {
			if f := policy.FailureOf(err); f.Err != nil {
				return f.Err.Error()
			}
			return ""
		},
	})
	require.NoError(t, err)
	require.Equal(t, len(recipients), processor.ProcessOnce(t.Context()).Claimed)
	require.NoError(t, db.Raw("SELECT coalesce(last_error_text, '') FROM outbox ORDER BY id").Scan(&texts).Error)
	return texts
}

// withTokens adds secrets to the headers and the URL of a request.
func withTokens(r *http.Request) *http.Request {
	r.Header.Set("X-Gateway", "Token Zq81xGateway")
	r.SetBasicAuth("proxy", "Zq82xPassword")
	r.URL.RawQuery = "sig=Zq83xSignature"
	r.URL.Path = "/Zq84xPrefix" + r.URL.Path
	return r
}

func TestIncludeResponseRemovesWhatTheApplicationsClientAdds(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		said := fmt.Sprintf("too many messages: %s %s %s", r.Header.Get("X-Gateway"), password, r.RequestURI)
		if !strings.HasSuffix(r.URL.Path, "/batch") { // Kapso's queue refuses each message by itself
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprintf(w, `{"messages":[{"error":%q}]}`, said)
	})
	send := server.Client().Transport.RoundTrip
	for how, via := range map[string]roundTripper{
		"to a copy": func(r *http.Request) (*http.Response, error) { return send(withTokens(r.Clone(r.Context()))) },
		"in place, and the response has no request": func(r *http.Request) (*http.Response, error) {
			response, err := send(withTokens(r))
			if err == nil {
				response.Request = nil
			}
			return response, err
		},
	} {
		for name, start := range httpTransports {
			t.Run(name+"/"+how, func(t *testing.T) {
				transport, recipient := start(t, server, via)
				stored := storedTexts(t, transport, recipient)[0]
				require.Contains(t, stored, "too many messages: [redacted]")
				require.NotContains(t, stored, "Zq8")
			})
		}
	}
}

func TestIncludeResponseKeepsOnlyTheStatusOfABatch(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		w.WriteHeader(http.StatusBadGateway)
		fmt.Fprintf(w, "cannot forward %s", request)
	})
	for name, c := range map[string]struct {
		transport  string
		recipients []string
	}{
		"resend":   {"resend", []string{"ana@example.test", "bob@example.test"}},
		"whatsapp": {"whatsapp queue", []string{"+12025550100", "+12025550101"}},
		// The request has one message, but its failure is that of the whole call.
		"whatsapp, one left out": {"whatsapp queue", []string{"+12025550100", "nobody"}},
	} {
		t.Run(name, func(t *testing.T) {
			transport, _ := httpTransports[c.transport](t, server, server.Client().Transport)
			const status = "HTTP 502 for a batch, whose response is not kept"
			texts := storedTexts(t, transport, c.recipients...)
			require.NotContains(t, texts[1], c.recipients[0])
			require.Equal(t, status, texts[0])

			alone := storedTexts(t, transport, c.recipients[0])[0]
			require.Contains(t, alone, c.recipients[0], "a message that is alone keeps its response")
		})
	}
}

func TestIncludeResponseKeepsTheTextOfAnErrorPage(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<!DOCTYPE html><html><head><style>%s</style><title>Access denied</title></head>"+
			"<body><h1>Error 1020</h1><p>Your address is blocked.</p></body></html>",
			strings.Repeat("p { margin: 0 }\n", 500))
	})
	for name, start := range httpTransports {
		t.Run(name, func(t *testing.T) {
			transport, recipient := start(t, server, server.Client().Transport)
			require.Equal(t, []string{"HTTP 403 Access denied Error 1020 Your address is blocked."},
				storedTexts(t, transport, recipient))
		})
	}
}
