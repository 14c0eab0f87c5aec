package security

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestAnOperatorsRoleSeesTheDashboardsWarnings(t *testing.T) {
	r, as := withRoles(t, outbox.Plugin{}, "shop_app", "shop_worker", "shop_hooks", "shop_operator")
	_, tasks, _ := grants(t)
	r.Exec(tasks)
	m := outbox.Message{Topic: "email", TenantID: "acme", Recipient: "jon@example.com"}
	rig.Enqueue(t, r.DB, m, m, m)
	r.Exec("UPDATE outbox SET expires_at = now() - interval '1 second' WHERE id = 3")
	rig.Drain(t, r.DB, outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", nil }))
	r.Exec("UPDATE outbox SET status = 'failed', sent_at = NULL, dead_at = now() WHERE id = 2")
	_, err := outbox.SendAgain(r.DB, outbox.RedriveOptions{
		Filter: outbox.Filter{IDs: []int64{1}}, NewRecipient: "john@example.com",
	})
	require.NoError(t, err)
	require.NoError(t, outbox.SetRate(r.DB, outbox.TenantRate{Topic: "email", TenantID: "acme", PerSecond: 1}))

	h, err := dashboard.New(as("shop_operator"), dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil }, Timeout: time.Minute,
	})
	require.NoError(t, err)
	for path, want := range map[string]string{
		"/failures":            "1 message has expired",
		"/redrive?tenant=acme": "is limited to 60/min",
		"/cancel?id=4":         "This is the only copy",
		"/purge":               "Choose a shorter age",
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		require.Contains(t, w.Body.String(), want, path)
	}
}
