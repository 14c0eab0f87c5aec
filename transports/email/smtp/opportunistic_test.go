package smtp_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	gosmtp "github.com/emersion/go-smtp"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var unencryptedAuth = policy.Failure{
	Category: policy.CategoryCredentials, Code: "auth_unencrypted", RetryAfter: time.Minute,
}

// startRelay starts a server that accepts a login with or without TLS.
func startRelay(t *testing.T, offersTLS bool) *mailServer {
	server := startServer(t, false, func(s *gosmtp.Server) {
		if !offersTLS {
			s.TLSConfig = nil
		}
	})
	server.auth = map[string]func(s *session) sasl.Server{
		"PLAIN": func(s *session) sasl.Server {
			return sasl.NewPlainServer(func(_, name, pass string) error { return s.login(name, pass) })
		},
	}
	return server
}

// dialPort connects to a port of this machine, whichever host is configured.
func dialPort(port int) func(context.Context, string, string) (net.Conn, error) {
	address := net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address.String())
	}
}

func TestOpportunisticTLSEncryptsIfOffered(t *testing.T) {
	for name, c := range map[string]struct {
		offered, login, allow bool
	}{
		"offered":                       {offered: true},
		"not offered":                   {},
		"login":                         {offered: true, login: true},
		"login with a permission":       {offered: true, login: true, allow: true},
		"login that needs a permission": {login: true, allow: true},
	} {
		t.Run(name, func(t *testing.T) {
			server := startRelay(t, c.offered)
			cfg := smtp.Config{
				Port: server.port, TLS: smtp.OpportunisticTLS, TLSConfig: server.roots,
				AllowUnencryptedAuth: c.allow,
			}
			if c.login {
				cfg.Username, cfg.Password = username, password
			}
			_, err := newSender(t, cfg).Send(t.Context(), mail())

			require.NoError(t, err)
			require.Len(t, server.got(), 1)
			require.Equal(t, c.offered, server.got()[0].tls)
			require.Equal(t, cfg.Username, server.got()[0].user)
		})
	}
}

func TestOpportunisticTLSUsesPort587(t *testing.T) {
	var address string
	dial := func(_ context.Context, _, a string) (net.Conn, error) {
		address = a
		return nil, net.ErrClosed
	}
	cfg := smtp.Config{Host: "mail.invalid", TLS: smtp.OpportunisticTLS, Dial: dial}
	_, err := newSender(t, cfg).Send(t.Context(), mail())
	require.Error(t, err)
	require.Equal(t, "mail.invalid:587", address)
}

func TestOpportunisticTLSKeepsCredentialsOffAPlainConnection(t *testing.T) {
	token := func(context.Context) (string, error) {
		assert.Fail(t, "a token was requested")
		return password, nil
	}
	for _, cfg := range []smtp.Config{{Password: password}, {Token: token}} {
		heard := make(chan []byte, 1)
		cfg.Port = startScript(t, func(s script) {
			s.upTo("EHLO")
			s.say("250-mail.example", "250 AUTH PLAIN LOGIN CRAM-MD5 XOAUTH2")
			heard <- nextCommand(s)
		})
		cfg.TLS, cfg.Username = smtp.OpportunisticTLS, username
		_, err := newSender(t, cfg).Send(t.Context(), mail())

		requireFailure(t, err, policy.Transient, unencryptedAuth)
		require.Empty(t, string(<-heard))
	}
}

// nextCommand returns the client's next line, or nothing if the client closes the connection.
func nextCommand(s script) []byte {
	line, _ := s.Reader.ReadBytes('\n')
	return line
}

func TestOpportunisticTLSStopsIfSTARTTLSIsRefused(t *testing.T) {
	heard := make(chan []byte, 1)
	port := startScript(t, func(s script) {
		s.upTo("EHLO")
		s.say("250-mail.example", "250-STARTTLS", "250 AUTH PLAIN")
		s.hear("STARTTLS")
		s.say("454 4.7.0 TLS not available due to local problem")
		heard <- nextCommand(s)
	})
	_, err := newSender(t, smtp.Config{
		Port: port, TLS: smtp.OpportunisticTLS,
		Username: username, Password: password, AllowUnencryptedAuth: true,
	}).Send(t.Context(), mail())

	requireFailure(t, err, policy.Transient,
		policy.Failure{Category: policy.CategoryNetwork, Code: "454 4.7.0"})
	require.Empty(t, string(<-heard))
}

func TestOpportunisticTLSStopsIfTheHandshakeFails(t *testing.T) {
	server := startRelay(t, true)
	sender := newSender(t, smtp.Config{
		Port: server.port, TLS: smtp.OpportunisticTLS, // the certificate is not trusted
		Username: username, Password: password, AllowUnencryptedAuth: true,
	})
	for range 2 { // the retry must not give up on TLS either
		_, err := sender.Send(t.Context(), mail())
		requireFailure(t, err, policy.Transient,
			policy.Failure{Category: policy.CategoryNetwork, Code: "tls"})
	}
	require.Empty(t, server.got())
}

func TestAllowUnencryptedAuth(t *testing.T) {
	server := startRelay(t, false)
	cfg := smtp.Config{
		Host: "relay.invalid", Dial: dialPort(server.port), TLS: smtp.NoTLS,
		Username: username, Password: password,
	}
	_, err := smtp.New(cfg)
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "unencrypted")

	cfg.AllowUnencryptedAuth = true
	_, err = newSender(t, cfg).Send(t.Context(), mail())
	require.NoError(t, err)
	require.Equal(t, username, server.got()[0].user)

	cfg.TLS = "" // the permission does not weaken the default mode
	_, err = newSender(t, cfg).Send(t.Context(), mail())
	requireFailure(t, err, policy.Transient,
		policy.Failure{Category: policy.CategoryNetwork, Code: "starttls_missing"})
	require.Len(t, server.got(), 1)
}
