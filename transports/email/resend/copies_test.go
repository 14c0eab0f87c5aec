package resend_test

import (
	"log/slog"
	"net/mail"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/internal/logctx"
	"github.com/gorm-outbox/outbox/internal/testresend"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

var refusedCopies = []string{"françoise@example.test", "books@gmail", "ana@exam!ple.test"}

func withCopy(address string) email.Email {
	e := message()
	e.Cc = []mail.Address{{Address: address}, {Address: "eva@example.test"}}
	e.Bcc = e.Cc[:1]
	return e
}

func TestACopyThatResendRefusesIsLeftOut(t *testing.T) {
	for _, address := range refusedCopies {
		p := startProvider(t)
		var log strings.Builder
		ctx := logctx.With(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))

		_, err := newSender(t, p.URL).Send(ctx, withCopy(address))

		require.NoError(t, err, address)
		require.Equal(t, testresend.Mailboxes{"eva@example.test"}, p.account.Emails()[0].Cc)
		require.Empty(t, p.account.Emails()[0].Bcc)
		require.Regexp(t, `^time=\S+ level=WARN msg="[^"]*left out[^"]*" message_id=\S+ copies=2\n$`, log.String())
	}
}

// If the repeat of a refused batch were accepted, its emails would arrive twice.
func TestABatchKeepsItsBadCopyAndIsSentAlone(t *testing.T) {
	for _, address := range refusedCopies {
		p := startProvider(t)
		es := []email.Email{withCopy(address), message()}
		es[1].ProviderKey = "another"
		sender := newSender(t, p.URL).(email.BatchSender)
		for range 2 {
			results, err := sender.SendBatch(t.Context(), es)
			require.NoError(t, err)
			require.Equal(t, []string{"sent", "sent"}, categories(results), address)
			require.Equal(t, 2, p.sent())
		}
		require.Contains(t, p.got()[0].body, address)
		require.Equal(t, testresend.Mailboxes{"eva@example.test"}, p.account.Emails()[0].Cc)
	}
}
