package docs

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/pgwake"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// down is a transport whose provider cannot be reached.
var down = outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
	return "", &policy.Failure{Category: policy.CategoryNetwork}
})

// processOnce runs one round of a processor with these topics.
func processOnce(t *testing.T, db *gorm.DB, cfg outbox.ProcessorConfig) outbox.Summary {
	cfg.Logger = slog.New(slog.DiscardHandler)
	processor, err := outbox.NewProcessor(db, cfg)
	require.NoError(t, err)
	return processor.ProcessOnce(t.Context())
}

func TestBackoff(t *testing.T) {
	db, transport := installed(t), down
	rig.Enqueue(t, db, rig.Mail("welcome"))
	require.Equal(t, 1, processOnce(t, db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"email": {
				Transport: transport,
				Backoff:   policy.Backoff{Base: 5 * time.Second, Max: time.Hour},
			},
		},
	}).Retried)
	record := rig.Records(t, db)[0]
	require.WithinDuration(t, record.UpdatedAt.Add(5*time.Second), record.DueAt, 1100*time.Millisecond)
}

func TestRateAndBreaker(t *testing.T) {
	db, transport := installed(t), down
	for range 20 {
		rig.Enqueue(t, db, rig.Mail("welcome"))
	}
	processOnce(t, db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"email": {
				Transport: transport,
				Rate:      policy.Rate{PerSecond: 100},
				Breaker:   policy.Breaker{Failures: 5},
			},
		},
	})
	lanes, err := outbox.Lanes(db)
	require.NoError(t, err)
	require.Len(t, lanes, 1)
	require.Equal(t, policy.HoldBreakerOpen, lanes[0].Reason)
}

func TestAFloodingTenantDelaysNoOther(t *testing.T) {
	db, transport := rig.OpenSQLite(t, gorm.Config{}), &rig.Mailbox{}
	err := db.Use(outbox.Plugin{
		Tenant: outbox.TenantColumn{Name: "account_id", Type: "bigint"},
		Fair:   true,
	})
	require.NoError(t, err)
	flood := make([]outbox.Message, 50)
	for i := range flood {
		flood[i] = outbox.Message{Topic: "email", Type: "flood", TenantID: "1"}
	}
	rig.Enqueue(t, db, append(flood, outbox.Message{Topic: "email", Type: "other", TenantID: "2"})...)

	processOnce(t, db, outbox.ProcessorConfig{
		BatchSize: 4,
		Topics: map[string]outbox.TopicConfig{
			"email": {
				Transport: transport,
				PerTenant: 4,
				Rate:      policy.Rate{PerSecond: 10, PerTenant: true},
			},
		},
	})
	require.Contains(t, transport.Types(), "other")
}

func listeningProcessor(db *gorm.DB, transports map[string]outbox.Transport) (*outbox.Processor, error) {
	listener, err := pgwake.New(db)
	if err != nil {
		return nil, err
	}
	return outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: transports, Listener: listener})
}

// tests/worker checks that wake-ups arrive.
func TestWakeUpSetup(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	err := db.Use(outbox.Plugin{WakeUp: true})
	require.NoError(t, err)
	_, err = listeningProcessor(db, rig.Only(rig.Accept))
	require.NoError(t, err)
}

func newEmailTransport(apiKey string) (outbox.Transport, error) {
	render, err := email.Templates(templates) // an fs.FS with welcome.subject.txt, welcome.html, …
	if err != nil {
		return nil, err
	}
	sender, err := resend.New(resend.Config{APIKey: apiKey})
	if err != nil {
		return nil, err
	}
	return email.New(email.Config{From: "Shop <orders@shop.example>", Render: render, Sender: sender})
}

var templates = fstest.MapFS{
	"welcome.subject.txt": {Data: []byte("Welcome")},
	"welcome.html":        {Data: []byte("<p>Welcome.</p>")},
}

// Nothing is sent, because this transport would call Resend.
func TestEmailTransportSetup(t *testing.T) {
	_, err := newEmailTransport("re_123")
	require.NoError(t, err)
	_, err = newEmailTransport("")
	require.ErrorIs(t, err, outbox.ErrInvalid)
}

func mountReports(mux *http.ServeMux, db *gorm.DB, secret string) error {
	handler, err := resend.StatusHandler(resend.StatusConfig{DB: db, Secrets: []string{secret}})
	if err != nil {
		return err
	}
	mux.Handle("POST /webhooks/resend", handler)
	return nil
}

func TestAnUnsignedReportIsRefused(t *testing.T) {
	mux, response := http.NewServeMux(), httptest.NewRecorder()
	require.NoError(t, mountReports(mux, installed(t), "whsec_"+strings.Repeat("A", 32)))
	mux.ServeHTTP(response, httptest.NewRequest("POST", "/webhooks/resend", strings.NewReader("{}")))
	require.Equal(t, http.StatusUnauthorized, response.Code)
}
