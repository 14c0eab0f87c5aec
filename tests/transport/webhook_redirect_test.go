package transport

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAtMostOnceDoesNotRepeatAWebhookThatMayBeStoredBeforeARedirect(t *testing.T) {
	for status, want := range map[int]struct {
		requests int32
		category string
	}{302: {1, "outcome_unknown"}, 303: {1, "outcome_unknown"}, 307: {2, "rejected"}} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				http.Redirect(w, r, "/thanks", status)
			}))
			defer server.Close()
			transport, err := webhook.New(webhook.Config{
				Format: wire.Payload, AllowHTTP: true,
				Ports:           []int{int(netip.MustParseAddrPort(server.Listener.Addr().String()).Port())},
				AllowedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
			})
			require.NoError(t, err)
			db := rig.OpenSQLite(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{}))
			rig.Enqueue(t, db, outbox.Message{Topic: "webhook", Recipient: server.URL})
			processor := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
				Topics: map[string]outbox.TopicConfig{"webhook": {Transport: transport, AtMostOnce: true}},
			})
			for range 2 {
				processor.ProcessOnce(t.Context())
				outboxtest.Elapse(t, db, time.Hour)
			}
			require.Equal(t, want.requests, requests.Load())
			require.Equal(t, want.category, rig.Scalar[string](t, db, "SELECT last_error_category FROM outbox"))
		})
	}
}
