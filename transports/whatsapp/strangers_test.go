package whatsapp_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

func TestAWrongSecretIsLogged(t *testing.T) {
	var logged strings.Builder
	h := newHook(t, whatsapp.StatusConfig{
		Secrets: []string{"another-" + appSecret}, Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	})
	for range 2 {
		require.Equal(t, http.StatusUnauthorized, h.post(meta(state(wamid, "read", 100, ""))))
	}
	require.Equal(t, 1, strings.Count(logged.String(), "failed authentication"))
	require.NotContains(t, logged.String(), wamid)
}
