package provider

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAWrongSecretIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		refusal := Malformed("not an event")
		h, err := StatusHandler("test", Reports{
			DB: &gorm.DB{}, Logger: slog.New(slog.NewTextHandler(&logged, nil)),
			OnError: func(context.Context, error) { t.Error("a stranger has raised an error") },
		}, nil, func(*http.Request, []byte) ([]outbox.DeliveryReport, error) { return nil, refusal })
		require.NoError(t, err)
		postAfter := func(pause time.Duration) (warnings int) {
			time.Sleep(pause)
			r := httptest.NewRequest(http.MethodPost, "/hush", strings.NewReader("hush"))
			r.Header.Set("Authorization", "hush")
			h.ServeHTTP(httptest.NewRecorder(), r)
			return strings.Count(logged.String(), "level=WARN")
		}
		require.Zero(t, postAfter(0))
		refusal = Unsigned("wrong signature")
		require.Equal(t, 1, postAfter(30*time.Second))
		require.Equal(t, 1, postAfter(59*time.Second))
		require.Equal(t, 2, postAfter(time.Second))
		require.NotContains(t, logged.String(), "hush")
	})
}
