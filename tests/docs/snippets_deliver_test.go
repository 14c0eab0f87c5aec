package docs

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/pgwake"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"gorm.io/driver/postgres"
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

func sendEmailWith(f outbox.TransportFunc) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": f}}
}

// texts stands in for the client of an SMS provider. It returns the error of each recipient.
var texts = fakeTexts{"unknown": ErrNoSuchNumber, "offline": io.EOF, "busy": ErrOverQuota}

var ErrNoSuchNumber, ErrOverQuota = errors.New("no such number"), errors.New("over quota")

type fakeTexts map[string]error

func (f fakeTexts) Send(_ context.Context, to string, _ []byte) (string, error) { return "id", f[to] }

func sendText(ctx context.Context, d outbox.Delivery) (string, error) {
	id, err := texts.Send(ctx, d.Recipient, d.Payload)
	switch {
	case errors.Is(err, ErrNoSuchNumber): // rejected without a retry
		return "", &policy.Failure{Category: policy.CategoryNumber, Code: "no_such_number", Err: err}
	case errors.Is(err, ErrOverQuota): // the whole topic waits for a minute
		return "", &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Minute}
	}
	return id, err // any other error is retried
}

func TestFailures(t *testing.T) {
	db := installed(t)
	send := func(recipient string) outbox.Summary {
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Recipient: recipient})
		return rig.Counts(processOnce(t, db, sendEmailWith(sendText)))
	}
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, send("ana"))
	require.Equal(t, outbox.Summary{Claimed: 1, Rejected: 1}, send("unknown"))
	require.Equal(t, outbox.Summary{Claimed: 1, Retried: 1}, send("offline"))
	require.Equal(t, outbox.Summary{Claimed: 1, Retried: 1}, send("busy"))
	require.Zero(t, send("ana").Claimed, "the topic is held")
	lanes, err := outbox.Lanes(db)
	require.NoError(t, err)
	require.WithinDuration(t, rig.Records(t, db)[3].UpdatedAt.Add(time.Minute), *lanes[0].Until, 10*time.Second)
}

func TestErrorTextNamesTheMissingField(t *testing.T) {
	render, err := email.Templates(fstest.MapFS{
		"welcome.subject.txt": {Data: []byte("Welcome")}, "welcome.txt": {Data: []byte("Use {{.coupon}}")},
	})
	require.NoError(t, err)
	transport, err := email.New(email.Config{
		From: "shop@shop.example", Render: render, Sender: struct{ email.Sender }{}, // never reached
	})
	require.NoError(t, err)
	db := installed(t)
	receipts := rig.Enqueue(t, db, outbox.Message{
		Topic: "email", Type: "welcome", Recipient: "ana@example.com", Payload: map[string]int{"id": 7},
	})
	processOnce(t, db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": transport},
		ErrorText: func(err error) string {
			if f := policy.FailureOf(err); f.Category == policy.CategoryTemplate && f.Err != nil {
				return f.Err.Error() // names the field that the payload lacks
			}
			return ""
		},
	})
	why, err := outbox.Explain(db, receipts[0].ID)
	require.NoError(t, err)
	require.Contains(t, why, "coupon")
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

func listeningProcessor(db *gorm.DB, cfg outbox.ProcessorConfig) (*outbox.Processor, error) {
	listener, err := pgwake.New(db)
	if err != nil {
		return nil, err
	}
	cfg.Listener = listener
	return outbox.NewProcessor(db, cfg)
}

// tests/worker checks that a notification makes the processor claim.
func TestWakeUps(t *testing.T) {
	r := rig.New(t)
	processor, err := listeningProcessor(r.DB, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
	require.NoError(t, err)
	defer r.Start(processor)()
	var listen string
	r.Await("the processor listens", func() bool {
		require.NoError(t, r.DB.Raw(`SELECT query FROM pg_stat_activity
			WHERE datname = current_database() AND query ILIKE 'LISTEN %'`).Scan(&listen).Error)
		return listen != ""
	})
	conn, err := pgx.Connect(t.Context(), r.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), listen)
	require.NoError(t, err)

	db := rig.OpenGorm(t, postgres.Open(r.DSN), gorm.Config{})
	install := func() error {
		err := db.Use(outbox.Plugin{WakeUp: true})
		return err
	}
	require.NoError(t, install())
	rig.Enqueue(t, db, outbox.Message{Topic: rig.Orders})
	ctx, cancel := context.WithTimeout(t.Context(), rig.Patience)
	defer cancel()
	_, err = conn.WaitForNotification(ctx)
	require.NoError(t, err, "Enqueue notifies the processor's channel")
}

func TestTelemetry(t *testing.T) {
	check := func(err error) { t.Helper(); require.NoError(t, err) }
	reader := sdkmetric.NewManualReader()
	otel.SetMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)))
	db := rig.OpenSQLite(t, gorm.Config{})

	tel, err := oteloutbox.New(oteloutbox.Options{}) // the global providers
	check(err)
	check(db.Use(outbox.Plugin{Instrument: tel})) // traces and metrics of this process
	check(tel.Backlog(db))                        // backlog metrics: in workers, and in one other process

	rig.Enqueue(t, db, rig.Mail("welcome"))
	var collected metricdata.ResourceMetrics
	check(reader.Collect(t.Context(), &collected))
	var names []string
	for _, m := range collected.ScopeMetrics[0].Metrics {
		names = append(names, m.Name)
	}
	require.Subset(t, names, []string{"messaging.client.sent.messages", "outbox.oldest_due.age"})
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
