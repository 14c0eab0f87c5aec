package email_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

func TestCopiesCauseOneWarning(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	copies := []string{"archive@shop.example"}
	for _, m := range []email.Message{{}, {Cc: copies}, {Bcc: copies}} {
		var log strings.Builder
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		m.Subject, m.Text = "Hi", "Hi"
		transport, _ := newTransport(t, rendering(m))
		for range 2 {
			_, err := transport.Send(t.Context(), delivery())
			require.NoError(t, err)
		}
		require.Equal(t, len(m.Cc)+len(m.Bcc), strings.Count(log.String(), "Cc or Bcc"))
		require.NotContains(t, log.String(), "@")
	}
}
