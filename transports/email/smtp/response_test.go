package smtp_test

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

func TestIncludeResponseRemovesTheTokenOfAReusedConnection(t *testing.T) {
	const token = "ya29.Zq81xAccessToken"
	port := startScript(t, func(s script) {
		s.say("220 mail.example")
		s.hear("EHLO")
		s.say("250-mail.example", "250 AUTH XOAUTH2")
		s.hear("AUTH")
		s.say("235 2.7.0 accepted")
		for s.hear("MAIL") {
			s.say("550 5.7.1 '" + token + "' may not send")
			s.hear("") // RSET or QUIT
			s.say("250 ok")
		}
	})
	logins := 0
	sender := newSender(t, smtp.Config{
		Port: port, TLS: smtp.NoTLS, Username: username, IncludeResponse: true,
		Token: func(context.Context) (string, error) { logins++; return token, nil },
	})
	for range 2 {
		_, err := sender.Send(t.Context(), mail())
		require.EqualError(t, policy.FailureOf(err).Err, "550 5.7.1 '[redacted]' may not send")
	}
	require.Equal(t, 1, logins)
}
