package email_test

import (
	"errors"
	"log"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

func TestFallbackWarnsOnceAMinute(t *testing.T) {
	var logged strings.Builder
	defer log.SetFlags(log.Flags()) // slog.SetDefault redirects package log too
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	synctest.Test(t, func(t *testing.T) {
		expired := &policy.Failure{
			Category: policy.CategoryCredentials, Code: "535 5.7.8", Err: errors.New("no mail to ana"),
		}
		var calls int
		sender := email.Fallback(answering("", expired, &calls), answering("second", nil, &calls))
		for _, step := range []struct {
			after    time.Duration
			warnings int
		}{{59 * time.Second, 1}, {0, 1}, {59 * time.Second, 1}, {time.Second, 2}} {
			time.Sleep(step.after)
			_, err := sender.Send(t.Context(), email.Email{})
			require.NoError(t, err)
			require.Equal(t, step.warnings, strings.Count(logged.String(), "level=WARN"))
		}
	})
	require.Contains(t, logged.String(), `category=credentials code="535 5.7.8"`)
	require.NotContains(t, logged.String(), "ana")
}
