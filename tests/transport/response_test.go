package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"gorm.io/gorm"
)

// The servers of these tests refuse each message with refusalText, and echo all that they know.
const (
	refusalText   = "blocked using Spamhaus"
	echoedToken   = "t0ken+Of/TheAccount"
	echoedPath    = "/hooks/Unguessable7"
	signingSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
)

// refusing starts a server, and returns a transport for it and a recipient. With untrusted, the
// server has a certificate that the transport does not trust.
type refusing func(t *testing.T, include, untrusted bool) (outbox.Transport, string)

var refusingTransports = map[string]refusing{
	"smtp": func(t *testing.T, include, untrusted bool) (outbox.Transport, string) {
		cfg := smtp.Config{
			Host: "127.0.0.1", TLS: smtp.NoTLS, Username: "shop", Password: echoedToken, IncludeResponse: include,
		}
		if untrusted {
			cfg.TLS, cfg.Port = smtp.ImplicitTLS, listenerPort(echoServer(t, true).Listener)
		} else {
			cfg.Port = echoMailServer(t)
		}
		sender, err := smtp.New(cfg)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, sender.Close()) })
		return plainEmails(t, sender), "ana@example.test"
	},
	"resend": func(t *testing.T, include, untrusted bool) (outbox.Transport, string) {
		sender, err := resend.New(resend.Config{
			APIKey: echoedToken, BaseURL: echoServer(t, untrusted).URL + echoedPath, IncludeResponse: include,
		})
		require.NoError(t, err)
		return plainEmails(t, sender), "ana@example.test"
	},
	"whatsapp":       refusingWhatsApp(false),
	"whatsapp queue": refusingWhatsApp(true),
	"webhook": func(t *testing.T, include, untrusted bool) (outbox.Transport, string) {
		server := echoServer(t, untrusted)
		transport, err := webhook.New(webhook.Config{
			Secrets:       func(context.Context, outbox.Delivery) ([]string, error) { return []string{signingSecret}, nil },
			StaticHeaders: http.Header{"Authorization": {"Bearer " + echoedToken}},
			AllowHTTP:     true, Ports: []int{listenerPort(server.Listener)},
			AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
			IncludeResponse: include,
		})
		require.NoError(t, err)
		return transport, server.URL + echoedPath
	},
}

func refusingWhatsApp(queue bool) refusing {
	return func(t *testing.T, include, untrusted bool) (outbox.Transport, string) {
		sender, err := whatsapp.Cloud(whatsapp.CloudConfig{
			BaseURL: echoServer(t, untrusted).URL + echoedPath, Queue: queue, IncludeResponse: include,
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

func plainEmails(t *testing.T, sender email.Sender) outbox.Transport {
	transport, err := email.New(email.Config{
		From: "orders@shop.example", Sender: sender,
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Hello", Text: "Hello"}, nil
		},
	})
	require.NoError(t, err)
	return transport
}

func listenerPort(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }

func echoServer(t *testing.T, secure bool) *httptest.Server {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		said := fmt.Sprintf("%s: http://%s%s %s%s", refusalText, r.Host, r.RequestURI,
			r.Header.Get("Authorization"), r.Header.Get("X-API-Key"))
		if signature := r.Header.Get("webhook-signature"); signature != "" {
			said += " " + signature + " " + signingSecret
		}
		said = strings.ReplaceAll(said, "/", `\/`) // as PHP writes JSON
		if strings.HasSuffix(r.URL.Path, "/batch") {
			fmt.Fprintf(w, `{"messages":[{"error":"%s"}]}`, said)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"message":"%s"}`, said)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if secure {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return server
}

func echoMailServer(t *testing.T) (port int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "220 mail.example\r\n")
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "EHLO") {
				fmt.Fprint(conn, "250-mail.example\r\n250 AUTH PLAIN\r\n")
			} else {
				fmt.Fprintf(conn, "535-5.7.8 %s\r\n535 5.7.8 %s %s\r\n", refusalText, lines.Text(), echoedToken)
			}
		}
	}()
	return listenerPort(listener)
}

// attemptOnce makes one attempt. It returns the failure, the text that ErrorText has stored, and
// the logs and spans.
func attemptOnce(t *testing.T, start refusing, include, untrusted bool) (f policy.Failure, stored, observed string) {
	spans := tracetest.NewInMemoryExporter()
	telemetry, err := oteloutbox.New(oteloutbox.Options{
		TracerProvider: trace.NewTracerProvider(trace.WithSyncer(spans)),
	})
	require.NoError(t, err)
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{Instrument: telemetry}))
	transport, recipient := start(t, include, untrusted)
	rig.Enqueue(t, db, outbox.Message{Topic: "out", Type: "hello", Recipient: recipient})
	var logged strings.Builder
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"out": transport},
		Logger:     slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug})),
		ErrorText: func(err error) string {
			if f = policy.FailureOf(err); f.Err != nil {
				return f.Err.Error()
			}
			return ""
		},
	})
	require.NoError(t, err)
	require.Equal(t, 1, processor.ProcessOnce(t.Context()).Claimed)
	require.NotEmpty(t, f.Code)
	require.Contains(t, logged.String(), f.Code)
	traced := fmt.Sprintf("%+v", spans.GetSpans())
	require.Contains(t, traced, string(f.Category))
	stored = rig.Scalar[string](t, db, "SELECT coalesce(last_error_text, '') FROM outbox")
	return f, stored, logged.String() + traced
}

func TestIncludeResponse(t *testing.T) {
	for name, start := range refusingTransports {
		for text, untrusted := range map[string]bool{refusalText: false, "x509: certificate": true} {
			t.Run(name+"/"+text, func(t *testing.T) {
				without, stored, _ := attemptOnce(t, start, false, untrusted)
				require.NotContains(t, stored, text, "it is off by default")

				f, stored, observed := attemptOnce(t, start, true, untrusted)
				require.Contains(t, stored, text)
				require.NotContains(t, observed, text)
				for _, private := range []string{
					"127.0.0.1", "Unguessable", "t0ken", "TheAccount", "106540352242922", "MfKQ9r8G", "v1,",
					"AHNob3AA", // the start of the login in base64
				} {
					require.NotContains(t, stored, private)
				}
				require.IsType(t, errors.New(""), f.Err, "it wraps nothing")
				f.Err = without.Err
				require.Equal(t, without, f, "only Err differs")
			})
		}
	}
}
