package smtp_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// passwordService checks logins for Postfix, which has no passwords of its own. It speaks Dovecot's
// authentication protocol, in which Postfix marks a login over TLS as "secured".
type passwordService struct {
	mu      sync.Mutex
	secured []bool // for each login
}

// start returns the settings that make Postfix use the service, and relay only after a login.
func (p *passwordService) start(t *testing.T) string {
	return fmt.Sprintf(`smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = inet:127.0.0.1:%d
smtpd_relay_restrictions = permit_sasl_authenticated, reject_unauth_destination`,
		startScript(t, p.serve))
}

func (p *passwordService) serve(s script) {
	right := base64.StdEncoding.EncodeToString([]byte("\x00" + username + "\x00" + password))
	fmt.Fprint(s.Conn, "VERSION\t1\t1\nMECH\tPLAIN\tplaintext\nSPID\t1\nCUID\t1\nDONE\n")
	for {
		line, err := s.Reader.ReadString('\n')
		if err != nil {
			return
		}
		fields := strings.Fields(line)
		if fields[0] != "AUTH" {
			continue
		}
		p.mu.Lock()
		p.secured = append(p.secured, slices.Contains(fields, "secured"))
		p.mu.Unlock()
		verdict := "FAIL"
		if slices.Contains(fields, "resp="+right) {
			verdict = "OK"
		}
		fmt.Fprintf(s.Conn, "%s\t%s\tuser=%s\n", verdict, fields[1], username)
	}
}

// logins returns whether each login since the last call was encrypted.
func (p *passwordService) logins() []bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	secured := p.secured
	p.secured = nil
	return secured
}

// postfixCertificate returns the settings that make Postfix offer STARTTLS without requiring it, and
// a client configuration that trusts its certificate.
func postfixCertificate(t *testing.T) (settings string, trusting *tls.Config) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	key, err := x509.MarshalPKCS8PrivateKey(certified.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	chain := slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certified.Certificate().Raw}),
	)
	file := filepath.Join(t.TempDir(), "chain.pem") // Postfix reads it before it changes its user
	require.NoError(t, os.WriteFile(file, chain, 0o600))
	trusting = &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AddCert(certified.Certificate())
	return "smtpd_tls_security_level = may\nsmtpd_tls_chain_files = " + file, trusting
}

// relay sends an email that Postfix accepts only after a login.
func relay(t *testing.T, cfg smtp.Config) error {
	cfg.Username, cfg.Password = username, password
	_, err := newSender(t, cfg).Send(t.Context(), mail())
	return err
}

func TestPostfixThatOffersSTARTTLS(t *testing.T) {
	var passwords passwordService
	certificate, trusting := postfixCertificate(t)
	port := startPostfix(t, certificate, passwords.start(t))

	for _, allow := range []bool{false, true} {
		cfg := smtp.Config{Port: port, TLS: smtp.OpportunisticTLS, AllowUnencryptedAuth: allow}
		requireFailure(t, relay(t, cfg), policy.Transient,
			policy.Failure{Category: policy.CategoryNetwork, Code: "tls"})
		require.Empty(t, passwords.logins(), "the certificate is not trusted")

		cfg.TLSConfig = trusting
		require.NoError(t, relay(t, cfg))
		require.Equal(t, []bool{true}, passwords.logins())
	}
}

func TestPostfixWithoutTLS(t *testing.T) {
	var passwords passwordService
	port := startPostfix(t, passwords.start(t))
	cfg := smtp.Config{Host: "relay.invalid", Dial: dialPort(port), TLS: smtp.OpportunisticTLS}

	local := mail()
	local.To.Address = "ana@shop.example"
	_, err := newSender(t, cfg).Send(t.Context(), local)
	require.NoError(t, err, "its own mailboxes need no login")

	requireFailure(t, relay(t, cfg), policy.Transient, unencryptedAuth)
	require.Empty(t, passwords.logins())

	cfg.AllowUnencryptedAuth = true
	for _, cfg.TLS = range []smtp.TLSMode{smtp.OpportunisticTLS, smtp.NoTLS} {
		require.NoError(t, relay(t, cfg), cfg.TLS)
		require.Equal(t, []bool{false}, passwords.logins(), cfg.TLS)
	}
}
