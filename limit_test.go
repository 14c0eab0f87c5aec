package outbox_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

// Released messages count as scheduled, so no alert reveals such a backlog.
func TestLimitWarnsWhileItReleasesMessages(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		limited, err := outbox.Limit(outbox.TransportFunc(
			func(context.Context, outbox.Delivery) (string, error) { return "", nil }), 0.01)
		require.NoError(t, err)
		send := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _ = limited.Send(ctx, outbox.Delivery{Topic: "sms"})
		}
		send()
		require.Empty(t, log.String())
		for range 15 * 6 {
			send()
			time.Sleep(10 * time.Second)
		}
		require.Equal(t, 2, strings.Count(log.String(), "topic=sms"), "one warning in ten minutes")
	})
}
