package examples

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"gorm.io/gorm"
)

func TestCheatSheet_Redrive(t *testing.T) {
	r, db := newOperator(t, "cheatsheet.md")
	for kind, died := range map[string]string{"earlier": "2026-01-30", "incident": "2026-02-02"} {
		db.Enqueue(1, rig.Mail(kind))
		db.Exec(update+"status = 'failed', created_at = '2026-01-29', dead_at = ? WHERE type = ?", died, kind)
	}
	_, flags, _ := strings.Cut(r.block("sh", "outbox redrive"), "outbox redrive")
	r.run("outbox redrive" + replaced(t, flags, " --dry-run", ""))
	require.Equal(t, 1, db.Count("type = 'incident' AND status = 'pending'"))
	require.Equal(t, 1, db.Count("type = 'earlier' AND status = 'failed'"))
}

func TestCheatSheet_Watch(t *testing.T) {
	metrics := metric.NewManualReader()
	otel.SetMeterProvider(metric.NewMeterProvider(metric.WithReader(metrics)))
	defer otel.SetMeterProvider(noop.NewMeterProvider())
	db, plugin, mux := sqlitetest.OpenEmpty(t), outbox.Plugin{}, http.NewServeMux()
	requireAdmin := func(h http.Handler) http.Handler { return h }

	tel, err := oteloutbox.New(oteloutbox.Options{})
	check(err)
	plugin.Instrument = tel
	check(db.Use(plugin)) // your one call of Use
	check(tel.Backlog(db))

	h, err := dashboard.New(db, dashboard.Options{Authorize: dashboard.ReadOnly})
	check(err)
	mux.Handle("/outbox/", requireAdmin(h))

	rig.Enqueue(t, db, outbox.Message{Topic: "newsletter"})
	var collected metricdata.ResourceMetrics
	require.NoError(t, metrics.Collect(t.Context(), &collected))
	var names []string
	for _, m := range collected.ScopeMetrics[0].Metrics {
		names = append(names, m.Name)
	}
	require.Subset(t, names, []string{"outbox.backlog.up", "outbox.messages"})

	page := httptest.NewRecorder()
	mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/outbox/", nil))
	require.Equal(t, http.StatusOK, page.Code, "only requireAdmin could refuse a stranger")
	require.Contains(t, page.Body.String(), "newsletter")
}

func TestCheatSheet_Retention(t *testing.T) {
	db, mailer := openCheatSheet(t), outboxtest.NewRecorder()
	cfg := onEmail(outbox.TopicConfig{Transport: mailer})

	const day = 24 * time.Hour
	cfg.Retention = outbox.Retention{Sent: 30 * day, Dead: 90 * day, Consumed: 90 * day}

	request := func(tx *gorm.DB, user User) error { return sendReceipt(tx, acmeOrder, user) }
	commit(t, db, request, User{ID: 1})
	require.Len(t, delivered(t, db, "email"), 1)
	outboxtest.Elapse(t, db, 2*day)
	commit(t, db, request, User{ID: 2})
	require.Len(t, delivered(t, db, "email"), 1)
	outboxtest.Elapse(t, db, 29*day)

	processor, err := outbox.NewProcessor(db, cfg)
	require.NoError(t, err)
	defer processor.Start(t.Context())()
	rig.Await(t, "the older record is deleted", func() bool { return rig.Count(t, db, "outbox") == 1 })
	for _, id := range []int64{2, 1} {
		commit(t, db, request, User{ID: id})
	}
	mailer.WaitFor(t, 1)
	require.EqualValues(t, 2, rig.Count(t, db, "outbox"), "only the deleted record has freed its key")
}

func erase(db *gorm.DB, user User) error {
	person := outbox.Filter{TenantID: user.TenantID, Recipient: user.Email}
	if _, err := outbox.Redact(db, outbox.CancelOptions{Filter: person}); err != nil {
		return err
	}
	left, err := outbox.Remaining(db, person)
	if err == nil && left.Total() > 0 {
		return errors.New("a message is being sent; try again")
	}
	return err
}

func TestCheatSheet_Erase(t *testing.T) {
	db, ana := openCheatSheet(t), User{TenantID: "acme", Email: "ana@example.com"}
	rig.Enqueue(t, db, outbox.Message{Topic: "email", TenantID: "acme", Recipient: ana.Email, IdempotencyKey: "welcome:1"})
	var whileSending error
	drainTopic(t, db, "email", outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		whileSending = erase(db, ana)
		return "", nil
	}))
	require.ErrorContains(t, whileSending, "try again")

	rig.Enqueue(t, db,
		outbox.Message{Topic: "email", TenantID: "acme", Recipient: "bea@example.com", Payload: ana.Email},
		outbox.Message{Topic: "email", TenantID: "globex", Recipient: ana.Email})
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error { return erase(tx, ana) }), outbox.ErrInvalid)
	require.ErrorIs(t, erase(db, User{TenantID: "acme"}), outbox.ErrInvalid, "an empty address selects nobody")
	require.NoError(t, erase(db, ana))
	records := rig.Records(t, db)
	require.Empty(t, records[0].Recipient)
	require.Equal(t, new("welcome:1"), records[0].IdempotencyKey)
	require.Contains(t, string(records[1].Payload), ana.Email)
	require.Equal(t, ana.Email, records[2].Recipient)
}
