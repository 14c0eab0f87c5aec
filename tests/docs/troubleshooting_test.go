package docs

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

func TestStoringAProvidersResponse(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, "the order is unknown")
	}))
	defer server.Close()
	address := netip.MustParseAddrPort(server.Listener.Addr().String())
	transport, err := webhook.New(webhook.Config{
		IncludeResponse: true, Format: wire.Payload, AllowHTTP: true, Ports: []int{int(address.Port())},
		AllowedNetworks: []netip.Prefix{netip.PrefixFrom(address.Addr(), 32)},
	})
	require.NoError(t, err)
	db := installed(t)
	receipts := rig.Enqueue(t, db, outbox.Message{Topic: "webhook", Recipient: server.URL})
	processOnce(t, db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"webhook": transport},
		ErrorText: func(err error) string {
			if cause := policy.FailureOf(err).Err; cause != nil {
				return cause.Error()
			}
			return ""
		},
	})
	why, err := outbox.Explain(db, receipts[0].ID)
	require.NoError(t, err)
	require.Contains(t, why, "the order is unknown")
}

func TestTheReadmeOfTheExamplesNamesEveryDirectory(t *testing.T) {
	entries, err := os.ReadDir("../../example")
	require.NoError(t, err)
	for _, entry := range entries {
		if entry.IsDir() {
			require.Contains(t, read(t, "../../example/README.md"), "]("+entry.Name()+")")
		}
	}
}
