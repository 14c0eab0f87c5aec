package transport

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

func TestFallbackWarnsInTheLogOfTheProcessor(t *testing.T) {
	first, err := smtp.New(smtp.Config{
		Host: "127.0.0.1", Port: echoMailServer(t), TLS: smtp.NoTLS,
		Username: "shop", Password: echoedToken, IncludeResponse: true,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, first.Close()) })
	sender := email.Fallback(first, resendSender(t, newResendDouble(t).address()))
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: mails, Type: "welcome", Recipient: "ana@example.test"})
	var logged strings.Builder
	processor := r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{mails: emailsBy(t, sender)},
		Logger:     slog.New(slog.NewTextHandler(&logged, nil)),
	})

	require.Equal(t, 1, processor.ProcessAll(t.Context()).Sent)

	require.Regexp(t, `level=WARN .*email.Fallback.* category=credentials code="535 5.7.8"`, logged.String())
	require.NotContains(t, logged.String(), refusalText)
	require.NotContains(t, logged.String(), "ana@")
}
