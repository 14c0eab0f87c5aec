package dashboard

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// BenchmarkManyFailingTenants measures Failures with one message of each of 40,000 tenants.
//
//	go test -run '^$' -bench ManyFailingTenants -benchtime 5x ./tests/dashboard
func BenchmarkManyFailingTenants(b *testing.B) {
	r := rig.New(b)
	for part := range 40 {
		var messages []outbox.Message
		for i := range 1000 {
			messages = append(messages, outbox.Message{Topic: "webhook", TenantID: fmt.Sprint(part, "-", i)})
		}
		rig.Enqueue(b, r.DB, messages...)
	}
	h, err := dashboard.New(r.DB, dashboard.Options{Authorize: dashboard.ReadOnly})
	require.NoError(b, err)
	for _, state := range []struct{ name, set string }{
		{"retrying", "failing_since = now()"},
		{"dead", "failing_since = NULL, status = 'failed', dead_at = now()"},
	} {
		r.Exec("UPDATE outbox SET attempts = 1, last_error_category = 'network', " + state.set)
		r.Exec("VACUUM ANALYZE outbox")
		b.Run(state.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				w := httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/failures", nil))
				require.Contains(b, w.Body.String(), "40,000 messages")
			}
		})
	}
}
