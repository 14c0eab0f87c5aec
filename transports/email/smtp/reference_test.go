package smtp_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// TestProvidersReturnTheReference dials the double, whatever the host.
func TestProvidersReturnTheReference(t *testing.T) {
	server := startServer(t, false, nil)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", server.address())
	}
	for _, c := range []struct {
		host, header, own, want string
	}{
		{"smtp.sendgrid.net", "X-SMTPAPI", "", `{"unique_args": {"outbox": "1-m-1"}}`},
		{"smtp.eu.sendgrid.net", "X-SMTPAPI", `{"category":"orders"}`,
			`{"category": "orders", "unique_args": {"outbox": "1-m-1"}}`},
		{"smtp.sendgrid.net", "X-SMTPAPI", `{"category":["a","b"],"unique_args":{"n":12345678901234567890}}`,
			`{"category": ["a", "b"], "unique_args": {"n": 12345678901234567890, "outbox": "1-m-1"}}`},
		{"smtp.sendgrid.net", "X-SMTPAPI", `{"unique_args":null}`, `{"unique_args": {"outbox": "1-m-1"}}`},
		{"smtp.sendgrid.net", "X-SMTPAPI", `{"unique_args":{"outbox":"own"}}`, `{"unique_args": {"outbox": "own"}}`},
		{"smtp.sendgrid.net", "X-SMTPAPI", `{"unique_args":[]}`, `{"unique_args":[]}`},
		{"smtp.sendgrid.net", "X-SMTPAPI", `{"category":`, `{"category":`},
		{"smtp.mailgun.org", "X-Mailgun-Variables", `{"order":7}`, `{"order": 7, "outbox": "1-m-1"}`},
		{"SMTP.postmarkapp.com", "X-PM-Metadata-outbox", "", "1-m-1"},
		{"smtp.postmarkapp.com", "X-PM-KeepID", "", "true"},
		{"smtp.eu.mailgun.org", "X-Mailgun-Variables", "", `{"outbox": "1-m-1"}`},
		{"mail.shop.example", "X-SMTPAPI", "", ""},
		{"mail.shop.example", "X-PM-Metadata-outbox", "", ""},
	} {
		e := mail()
		if c.own != "" {
			e.Headers = map[string]string{strings.ToLower(c.header): c.own}
		}
		sender := newSender(t, smtp.Config{Host: c.host, TLS: smtp.NoTLS, Dial: dial})
		_, err := sender.Send(context.Background(), e)
		require.NoError(t, err)
		letters := server.got()
		require.Equal(t, c.want, letters[len(letters)-1].message(t).Header.Get(c.header), c.host)
	}
}
