package mailapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/sesv2"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud/amazonses"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const nowhere = "https://mail.invalid"

func TestTheSendersPassTheContractOfTransports(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		transporttest.Run(t, transporttest.Case{
			Delivery: deliveryTo(recipient), Secrets: []string{token, accessKey}, NoKey: true,
			New: func(t *testing.T) (outbox.Transport, *transporttest.Provider) {
				m, sender := a.start(t, a.accept)
				return newTransport(t, sender, plain), &transporttest.Provider{
					Accept: func() { m.behave(a.accept) },
					Refuse: func() { m.behave(a.refuse) },
					Fail:   func() { m.behave(respond(500, page)) },
					Hang:   func() { m.behave(hang) },
					Keys:   func() []string { return make([]string, len(m.requests())) },
				}
			},
		})
	})
}

func TestABacklogReusesItsConnections(t *testing.T) {
	const senders = outbox.DefaultConcurrency
	eachAPI(t, func(t *testing.T, a api) {
		m, sender := a.start(t, nil)
		for _, handler := range []http.HandlerFunc{a.accept, a.refuse, respond(500, page), a.accept, a.accept} {
			// All requests of a round overlap, and all connections are idle between the rounds.
			var arrived atomic.Int32
			full, release := context.WithCancel(t.Context())
			m.behave(func(w http.ResponseWriter, r *http.Request) {
				if arrived.Add(1) == senders {
					release()
				}
				<-full.Done()
				handler(w, r)
			})
			var round sync.WaitGroup
			for range senders {
				round.Go(func() {
					defer release()
					_, _ = send(t.Context(), t, sender)
				})
			}
			round.Wait()
			release()
		}
		connections := map[string]bool{}
		for _, r := range m.requests() {
			connections[r.RemoteAddr] = true
		}
		require.Len(t, m.requests(), 5*senders)
		t.Log("connections:", len(connections))
		require.Less(t, len(connections), 2*senders) // net/http drops a few on a busy machine
	})
}

func TestTheCopyOfTheSDKsClientKeepsItsSettings(t *testing.T) {
	server := httptest.NewUnstartedServer(sesAPI.accept)
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	cfg := awsConfig(settings{url: server.URL})
	cfg.HTTPClient = awshttp.NewBuildableClient().WithTransportOptions(func(own *http.Transport) {
		own.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	})
	sender, err := amazonses.New(amazonses.Config{Client: sesv2.NewFromConfig(cfg)})
	require.NoError(t, err)
	id, err := send(t.Context(), t, sender)
	require.NoError(t, err)
	require.Equal(t, givenID, id)
}

func TestNoRequestIsRepeated(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		m := startMock(t, nil)
		sender := a.sender(t, settings{url: m.URL, client: m.Client()})
		for i, handler := range []http.HandlerFunc{a.accept, raw(""), respond(302, "", "Location", "/moved")} {
			m.behave(handler)
			_, err := send(t.Context(), t, sender)
			require.Equal(t, i == 0, err == nil)
			require.Len(t, m.requests(), i+1)
		}
	})
}

func TestAnHTTP2ServerSaysWhetherItHasTheEmail(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		for want, frames := range map[bool][][]byte{
			true: {testnet.StreamFailed, testnet.GoneAfter}, false: {testnet.StreamRefused, testnet.GoneBefore},
		} {
			for _, frame := range frames {
				server := testnet.Ending(t, frame)
				_, err := send(t.Context(), t, a.sender(t, settings{url: server.URL, client: server.Client()}))
				require.ErrorContains(t, err, "network/")
				require.Equal(t, want, policy.FailureOf(err).OutcomeUnknown)
			}
		}
	})
}

func TestAClientThatReportsNoProgress(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		for _, reads := range []bool{false, true} {
			client := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
				if reads {
					_, _ = io.Copy(io.Discard, r.Body)
				}
				return nil, errors.New("failed")
			})}
			_, err := send(t.Context(), t, a.sender(t, settings{url: nowhere, client: client}))
			require.ErrorContains(t, err, "network/")
			require.Equal(t, reads, policy.FailureOf(err).OutcomeUnknown)
		}
	})
}

func TestASuccessWithALateBodyIsASuccess(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		m := startMock(t, func(w http.ResponseWriter, r *http.Request) {
			assert.NoError(t, http.NewResponseController(w).Flush())
			hang(w, r)
		})
		ctx, expire := testnet.Expiring(t)
		client := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			defer expire()
			return m.Client().Transport.RoundTrip(r)
		})}
		id, err := send(ctx, t, a.sender(t, settings{url: m.URL, client: client}))
		require.NoError(t, err)
		require.Empty(t, id)
	})
}

// neverConnecting returns settings whose client calls dialing, and then waits until the test ends.
func neverConnecting(t *testing.T, dialing func()) settings {
	dial := func(context.Context, string, string) (net.Conn, error) {
		dialing()
		<-t.Context().Done()
		return nil, net.ErrClosed
	}
	return settings{url: nowhere, client: &http.Client{Transport: &http.Transport{DialContext: dial}}}
}

func TestAStopLeavesOnlyAWrittenEmailUnknown(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		for written, want := range map[bool]string{false: "timeout/stopped", true: "outcome_unknown/stopped"} {
			ctx, stop := context.WithCancel(t.Context())
			s := neverConnecting(t, stop)
			if written {
				s = settings{url: startMock(t, func(w http.ResponseWriter, r *http.Request) { stop(); hang(w, r) }).URL}
			}
			topic := outbox.TopicConfig{Transport: newTransport(t, a.sender(t, s), plain), AtMostOnce: true}
			app := newApp(t, topic, func(cfg *outbox.ProcessorConfig) { cfg.StopTimeout = time.Millisecond })
			require.Equal(t, want, lastError(app.deliver(ctx, recipient)))
		}
	})
}

// timed sends with a fallback and a deadline of ten seconds, which should be virtual.
func timed(t *testing.T, sender email.Sender) (id string, took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	began := time.Now()
	id, err = send(ctx, t, withFallback(sender))
	return id, time.Since(began), err
}

func requireSwitchHalfway(t *testing.T, sender email.Sender) {
	id, took, err := timed(t, sender)
	require.NoError(t, err)
	require.Equal(t, "second", id)
	require.Equal(t, 5*time.Second, took)
}

func TestConnectingLeavesTimeForTheFallback(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		synctest.Test(t, func(t *testing.T) {
			requireSwitchHalfway(t, a.sender(t, neverConnecting(t, func() {})))
		})
	})
}

func TestAConnectedRequestGetsAllOfTheTime(t *testing.T) {
	silent := func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, server) }()
		return client, nil
	}
	untraced := roundTripper(func(r *http.Request) (*http.Response, error) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
		return nil, r.Context().Err()
	})
	eachAPI(t, func(t *testing.T, a api) {
		synctest.Test(t, func(t *testing.T) {
			for _, through := range []http.RoundTripper{&http.Transport{DialTLSContext: silent}, untraced} {
				_, took, err := timed(t, a.sender(t, settings{url: nowhere, client: &http.Client{Transport: through}}))
				require.Equal(t, &policy.Failure{Category: "timeout", Code: "timeout", OutcomeUnknown: true}, err)
				require.Equal(t, 10*time.Second, took)
			}
		})
	})
}

func TestFetchingCredentialsIsNotSending(t *testing.T) {
	withCredentials := func(fetch func(context.Context) error) email.Sender {
		cfg := awsConfig(settings{url: nowhere})
		cfg.Credentials = aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
			return aws.Credentials{}, fetch(ctx)
		})
		sender, err := amazonses.New(amazonses.Config{Client: sesv2.NewFromConfig(cfg), IncludeResponse: true})
		require.NoError(t, err)
		return sender
	}
	for _, handler := range []http.HandlerFunc{raw(""), sesSays(500, "InternalFailure", token)} {
		// Like the provider for a role, this one fails with the error of another SDK client.
		other := sesv2.NewFromConfig(awsConfig(settings{url: startMock(t, handler).URL}))
		requireResult(t, withCredentials(func(ctx context.Context) error {
			_, err := other.GetAccount(ctx, nil, func(o *sesv2.Options) { o.Retryer = aws.NopRetryer{} })
			return err
		}), plain, account, "not_sent")
	}
	synctest.Test(t, func(t *testing.T) {
		requireSwitchHalfway(t, withCredentials(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}))
	})
}

func TestIncludeResponseRevealsNoToken(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		m := startMock(t, func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintln(w, "No luck for", recipient, token, r.Header.Get("X-Gateway"), r.Header.Get("Authorization"))
		})
		client := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			r = r.Clone(r.Context())
			r.Header.Set("X-Gateway", "added-by-the-client")
			return m.Client().Transport.RoundTrip(r)
		})}
		sender := a.sender(t, settings{url: m.URL, client: client, includeResponse: true})
		app := newApp(t, outbox.TopicConfig{Transport: newTransport(t, sender, plain)}, func(c *outbox.ProcessorConfig) {
			c.ErrorText = func(err error) string { return fmt.Sprint(errors.Unwrap(err)) }
		})
		text := aws.ToString(app.deliver(t.Context(), recipient).LastErrorText)
		require.Equal(t, "HTTP 403 No luck for "+recipient, strings.ReplaceAll(text, " [redacted]", ""))
		require.NotContains(t, app.log.String(), "No luck")
	})
}

func TestIncludeResponseExplainsATLSError(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		untrusted := httptest.NewTLSServer(a.accept)
		defer untrusted.Close()
		requireResult(t, a.sender(t, settings{url: untrusted.URL}), plain, down, "connect")
		_, err := send(t.Context(), t, a.sender(t, settings{url: untrusted.URL, includeResponse: true}))
		require.ErrorContains(t, errors.Unwrap(err), "x509")
	})
}
