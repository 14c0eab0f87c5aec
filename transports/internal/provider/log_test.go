package provider

import (
	"context"
	"errors"
	"log"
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
		h, err := StatusHandler("test", &Reports{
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

func TestWithoutALoggerEachCauseGoesToTheDefaultOnceAMinute(t *testing.T) {
	defer log.SetOutput(log.Writer())
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		log.SetOutput(&logged) // the default handler of slog writes here
		var failure error
		var errs int
		h, err := StatusHandler("test", &Reports{
			DB: &gorm.DB{}, OnError: func(context.Context, error) { errs++ },
		}, nil, func(*http.Request, []byte) ([]outbox.DeliveryReport, error) { return nil, failure })
		require.NoError(t, err)
		for range 180 {
			for _, failure = range []error{Unsigned("wrong signature"), errors.New("hush")} {
				h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
			}
			time.Sleep(time.Second)
		}
		require.Equal(t, 3, strings.Count(logged.String(), "failed authentication"))
		require.Equal(t, 3, strings.Count(logged.String(), "was not recorded"))
		require.NotContains(t, logged.String(), "hush")
		require.Equal(t, 180, errs, "OnError gets every failure")
	})
}
