package webhook_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func clientCertificate(t *testing.T, name string) tls.Certificate {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
}

func TestWhichClientCertificateAnEndpointSees(t *testing.T) {
	first, renewed := clientCertificate(t, "first"), clientCertificate(t, "renewed")
	for name, c := range map[string]struct {
		configure func(cfg *webhook.Config)
		second    string // what the endpoint sees after the renewal
	}{
		"a new connection": {func(*webhook.Config) {}, "renewed, resumed: false"},
		"a fixed certificate": {func(cfg *webhook.Config) {
			cfg.TLS.GetClientCertificate, cfg.TLS.Certificates = nil, []tls.Certificate{first}
		}, "first, resumed: false"},
		"the application's cache": {func(cfg *webhook.Config) {
			cfg.TLS.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		}, "first, resumed: true"},
		"a kept connection": {
			func(cfg *webhook.Config) { cfg.IdleConnTimeout = time.Hour }, "first, resumed: false",
		},
	} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			t.Run(name+", "+tls.VersionName(version), func(t *testing.T) {
				e, seen := newUnstartedEndpoint(t), make(chan string, 2)
				e.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: version}
				e.StartTLS()
				e.setAnswer(func(_ http.ResponseWriter, r *http.Request) {
					seen <- fmt.Sprint(r.TLS.PeerCertificates[0].Subject.CommonName, ", resumed: ", r.TLS.DidResume)
				})
				cfg, current := e.config(), &first
				cfg.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
					return current, nil
				}
				c.configure(&cfg)
				transport := newTransport(t, cfg)

				require.NoError(t, send(t, transport, e.URL))
				current = &renewed
				require.NoError(t, send(t, transport, e.URL))

				require.Equal(t, "first, resumed: false", <-seen)
				require.Equal(t, c.second, <-seen)
			})
		}
	}
}

func TestEachTenantPresentsItsOwnCertificate(t *testing.T) {
	type tenantKey struct{}
	e, seen := newUnstartedEndpoint(t), make(chan string, 1)
	e.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	e.StartTLS()
	e.setAnswer(func(_ http.ResponseWriter, r *http.Request) { seen <- r.TLS.PeerCertificates[0].Subject.CommonName })
	cfg := e.config()
	cfg.TLS.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return request.Context().Value(tenantKey{}).(*tls.Certificate), nil
	}
	transport := newTransport(t, cfg)
	for _, tenant := range []string{"acme", "globex", "acme"} {
		certificate := clientCertificate(t, tenant)
		_, err := transport.Send(context.WithValue(t.Context(), tenantKey{}, &certificate), delivery(e.URL))
		require.NoError(t, err)
		require.Equal(t, tenant, <-seen)
	}
}

func TestARevokedCertificateIsRefusedAfterAnEarlierDelivery(t *testing.T) {
	errRevoked := errors.New("revoked")
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, stapled := range []bool{false, true} {
			var revoked atomic.Bool
			e := newUnstartedEndpoint(t)
			e.TLS = &tls.Config{MaxVersion: version}
			e.TLS.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
				current, certificate := e.TLS.Clone(), e.TLS.Certificates[0]
				certificate.OCSPStaple = fmt.Append(nil, revoked.Load())
				current.Certificates = []tls.Certificate{certificate}
				current.SetSessionTicketKeys([][32]byte{{1}})
				return current, nil
			}
			e.StartTLS()
			cfg := e.config()
			if stapled {
				cfg.TLS.VerifyConnection = func(s tls.ConnectionState) error {
					if string(s.OCSPResponse) == "true" {
						return errRevoked
					}
					return nil
				}
			} else {
				cfg.TLS.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error {
					if revoked.Load() {
						return errRevoked
					}
					return nil
				}
			}
			transport := newTransport(t, cfg)

			require.NoError(t, send(t, transport, e.URL))
			revoked.Store(true)
			assert.Error(t, send(t, transport, e.URL), "%s, stapled: %t", tls.VersionName(version), stapled)
			assert.Len(t, e.received(), 1)
		}
	}
}
