package whatsapp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

func TestCloudConfig(t *testing.T) {
	tests := []struct {
		name string
		cfg  whatsapp.CloudConfig
		want string // part of the error; empty: none
	}{
		{"Kapso", whatsapp.CloudConfig{BaseURL: whatsapp.KapsoURL}, ""},
		{"nothing", whatsapp.CloudConfig{}, "set it to MetaURL or KapsoURL"},
		{"Meta's header alone", whatsapp.CloudConfig{Auth: whatsapp.AuthBearer}, "BaseURL is empty"},
		{"Meta", whatsapp.CloudConfig{BaseURL: whatsapp.MetaURL, Auth: whatsapp.AuthBearer}, ""},
		{"Meta with Kapso's header", whatsapp.CloudConfig{BaseURL: whatsapp.MetaURL}, "AuthBearer"},
		{"a slash at the end", whatsapp.CloudConfig{BaseURL: "https://example.test/v24.0/"}, ""},
		{"loopback", whatsapp.CloudConfig{BaseURL: "http://127.0.0.1:8080"}, ""},
		{"loopback by name", whatsapp.CloudConfig{BaseURL: "http://localhost:8080"}, ""},
		{"loopback, version 6", whatsapp.CloudConfig{BaseURL: "http://[::1]:8080"}, ""},
		{"in the clear", whatsapp.CloudConfig{BaseURL: "http://example.test"}, "https"},
		{"another scheme", whatsapp.CloudConfig{BaseURL: "ftp://127.0.0.1"}, "https"},
		{"no scheme", whatsapp.CloudConfig{BaseURL: "api.kapso.ai"}, "absolute"},
		{"no host", whatsapp.CloudConfig{BaseURL: "https:///x"}, "absolute"},
		{"a user", whatsapp.CloudConfig{BaseURL: "https://u:" + token + "@example.test"}, "absolute"},
		{"a query", whatsapp.CloudConfig{BaseURL: "https://example.test/?token=" + token}, "absolute"},
		{"no URL", whatsapp.CloudConfig{BaseURL: "https://[::1/%zz"}, "absolute"},
		{"a queue at Meta", whatsapp.CloudConfig{Auth: whatsapp.AuthBearer, Queue: true}, "Kapso"},
		{"a token as Auth", whatsapp.CloudConfig{Auth: token}, "Auth"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := whatsapp.Cloud(tt.cfg)
			if tt.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, outbox.ErrInvalid)
			require.ErrorContains(t, err, tt.want)
			require.NotContains(t, err.Error(), token)
		})
	}
	_, err := whatsapp.Cloud(whatsapp.CloudConfig{BaseURL: "http://example.test", Auth: "basic"})
	require.ErrorContains(t, err, "https")
	require.ErrorContains(t, err, "Auth", "all of it at once")
}

func TestRequest(t *testing.T) {
	for _, auth := range []whatsapp.Auth{"", whatsapp.AuthAPIKey, whatsapp.AuthBearer} {
		t.Run(string(auth), func(t *testing.T) {
			d := newDouble(t)
			id, err := at(
				t, whatsapp.CloudConfig{BaseURL: d.URL + "/v24.0/", Auth: auth},
			).Send(context.Background(), delivery)
			require.NoError(t, err)
			require.Equal(t, "wamid.one", id)
			require.Len(t, d.requests(), 1)
			r := d.requests()[0]
			require.Equal(t, "POST /v24.0/1055/messages", r.method+" "+r.path)
			require.Equal(t, "application/json", r.header.Get("Content-Type"))
			require.Equal(t, delivery.Reference(), r.reference())
			require.LessOrEqual(t, len(r.reference()), 512)
			key, bearer := token, ""
			if auth == whatsapp.AuthBearer {
				key, bearer = "", "Bearer "+token
			}
			require.Equal(t, key, r.header.Get("X-API-Key"))
			require.Equal(t, bearer, r.header.Get("Authorization"))
		})
	}
}

func TestRedirectsAreNotFollowed(t *testing.T) {
	elsewhere, d := newDouble(t), newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL})
	for _, status := range []int{301, 302, 303, 307, 308} {
		d.answers(func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, elsewhere.URL, status) })
		_, err := transport.Send(context.Background(), delivery)
		f := failure(t, err)
		require.Equal(t, "redirect", f.Code)
		require.Equal(t, policy.Transient, policy.Classify(err))
		require.False(t, f.OutcomeUnknown)
	}
	require.Empty(t, elsewhere.requests())
	require.Len(t, d.requests(), 5)
}

// TestTheCallersClientIsLeftAlone also has redirects refused with a client that would follow them.
func TestTheCallersClientIsLeftAlone(t *testing.T) {
	elsewhere, d := newDouble(t), newDouble(t)
	d.answers(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, elsewhere.URL, http.StatusTemporaryRedirect)
	})
	asked := false
	client := &http.Client{
		Transport:     &http.Transport{},
		CheckRedirect: func(*http.Request, []*http.Request) error { asked = true; return nil },
	}
	defer client.CloseIdleConnections()
	_, err := at(t, whatsapp.CloudConfig{BaseURL: d.URL, Client: client}).Send(context.Background(), delivery)
	require.Equal(t, "redirect", failure(t, err).Code)
	require.Empty(t, elsewhere.requests())
	require.False(t, asked)
	require.NoError(t, client.CheckRedirect(nil, nil))
	require.True(t, asked, "it is still the caller's")
}

// TestAnswersThatAreCutShort says what is known of the message when the connection ends at some point of the answer.
func TestAnswersThatAreCutShort(t *testing.T) {
	const length = "Content-Length: 100\r\n\r\n"
	tests := []struct {
		name, answer string
		sent         bool
		unknown      bool
	}{
		{"before it", "", false, true},
		{"in its status", "HTTP/1.1 20", false, true},
		{"no HTTP", "SSH-2.0-x\r\n", false, true},
		{"in the body of a yes", "HTTP/1.1 200 OK\r\n" + length + `{"messages":[{"id":"wa`, true, false},
		{"in the body of a refusal", "HTTP/1.1 400 Bad Request\r\n" + length + `{"error":{"code":1310`, false, false},
		{"in the body of a failure", "HTTP/1.1 500 Oops\r\n" + length + `{"error":{"code":1310`, false, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWire(t, func(int) (string, bool) { return tt.answer, false })
			id, err := at(t, whatsapp.CloudConfig{BaseURL: w.url}).Send(context.Background(), delivery)
			require.Empty(t, id)
			if tt.sent {
				require.NoError(t, err)
				return
			}
			f := failure(t, err)
			require.Equal(t, policy.CategoryNetwork, f.Category)
			require.Equal(t, policy.Transient, policy.Classify(err))
			require.Equal(t, tt.unknown, f.OutcomeUnknown)
		})
	}
}

// TestOneAttemptIsOneRequest has a server that hangs up on connections that are in use again: with the request read,
// when its outcome is unknown, or while they were idle.
func TestOneAttemptIsOneRequest(t *testing.T) {
	const yes = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
	t.Run("the second request is read and not answered", func(t *testing.T) {
		w := newWire(t, func(n int) (string, bool) {
			if n == 1 {
				return yes, true
			}
			return "", false
		})
		transport := at(t, whatsapp.CloudConfig{BaseURL: w.url})
		_, err := transport.Send(context.Background(), delivery)
		require.NoError(t, err)
		_, err = transport.Send(context.Background(), delivery)
		require.True(t, failure(t, err).OutcomeUnknown)
		require.Equal(t, 1, <-w.requests)
		require.Equal(t, 2, <-w.requests, "the connection was used again")
		require.Empty(t, w.requests, "and nothing was repeated")
	})
	t.Run("the connection ends while it is idle", func(t *testing.T) {
		w := newWire(t, func(int) (string, bool) { return yes, false })
		transport := at(t, whatsapp.CloudConfig{BaseURL: w.url})
		sent := 0
		for range 20 {
			if _, err := transport.Send(context.Background(), delivery); err == nil {
				sent++
			}
		}
		require.LessOrEqual(t, len(w.requests), 20)
		require.GreaterOrEqual(t, len(w.requests), sent, "no yes without a request")
		require.Positive(t, sent)
	})
}

func TestNothingWasSent(t *testing.T) {
	closed := testnet.Refusing(t)
	d := newDouble(t)
	unresolved := &http.Client{Transport: &http.Transport{DialContext: func(
		context.Context, string, string,
	) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host", Name: "kapso.invalid"}}
	}}}
	for name, cfg := range map[string]whatsapp.CloudConfig{
		"refused":      {BaseURL: "http://" + closed},
		"not TLS":      {BaseURL: strings.Replace(d.URL, "http:", "https:", 1)},
		"no such host": {BaseURL: "https://kapso.invalid", Client: unresolved},
		"proxy is away": {
			BaseURL: "https://kapso.invalid",
			Client:  &http.Client{Transport: &http.Transport{Proxy: proxyAt(closed)}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := at(t, cfg).Send(context.Background(), delivery)
			f := failure(t, err)
			require.Equal(t, policy.CategoryNetwork, f.Category)
			require.Equal(t, "no_connection", f.Code)
			require.Equal(t, policy.Transient, policy.Classify(err))
			require.False(t, f.OutcomeUnknown)
			require.Error(t, f.Err)
			require.NotContains(t, f.Err.Error(), account.PhoneNumberID)
		})
	}
	require.Empty(t, d.requests())
}

// tripper is a client that does not report its progress.
type tripper func(*http.Request) (*http.Response, error)

func (f tripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestAClientThatDoesNotSayHowFarItGot(t *testing.T) {
	client := &http.Client{Transport: tripper(func(r *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(r.Body)
		return nil, fmt.Errorf("lost %s %s", r.Header, body)
	})}
	cfg := whatsapp.CloudConfig{BaseURL: "https://kapso.invalid", Client: client}
	_, err := at(t, cfg).Send(context.Background(), delivery)
	f := failure(t, err)
	require.True(t, f.OutcomeUnknown)
	require.Equal(t, "no_answer", f.Code)
	require.NotContains(t, fmt.Sprintf("%+v %v", f, f.Err), token)
	require.NotContains(t, fmt.Sprintf("%+v %v", f, f.Err), recipient)
}

// TestTimeIsUp runs on a fake clock and an in-memory connection, so the request is always written
// before its time is up.
func TestTimeIsUp(t *testing.T) {
	base := "http://" + testnet.Refusing(t)
	stuck := func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	silent := func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, server) }()
		return client, nil
	}
	tests := []struct {
		name          string
		dial          func(context.Context, string, string) (net.Conn, error)
		clientTimeout time.Duration
		unknown       bool
	}{
		{"waiting for the response", silent, 0, true},
		{"connecting", stuck, 0, false},
		{"by the client's own clock", silent, time.Second, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := &http.Client{Transport: &http.Transport{DialContext: tt.dial}, Timeout: tt.clientTimeout}
				defer client.CloseIdleConnections()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := at(t, whatsapp.CloudConfig{BaseURL: base, Client: client}).Send(ctx, delivery)
				f := failure(t, err)
				require.Equal(t, policy.CategoryTimeout, f.Category)
				require.Equal(t, "timeout", f.Code)
				require.Equal(t, tt.unknown, f.OutcomeUnknown)
				require.False(t, errors.Is(err, context.DeadlineExceeded),
					"the processor would take the outcome for unknown")
			})
		})
	}
}

// TestAnswersWithoutEnd are read only so far, and a yes stays one.
func TestAnswersWithoutEnd(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL})
	endless := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(status)
			for r.Context().Err() == nil {
				if _, err := io.WriteString(w, strings.Repeat(" ", 1<<16)); err != nil {
					return
				}
			}
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	d.answers(endless(http.StatusOK))
	_, err := transport.Send(ctx, delivery)
	require.NoError(t, err)
	d.answers(endless(http.StatusServiceUnavailable))
	_, err = transport.Send(ctx, delivery)
	require.Equal(t, "http_503", failure(t, err).Code)
	require.NoError(t, ctx.Err())
}

// TestAYesThatDribbles: the message is sent, whatever the rest of the answer would have said.
func TestAYesThatDribbles(t *testing.T) {
	d := newDouble(t)
	d.answers(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusOK)
		_, _ = io.WriteString(w, `{"messages":`)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	ctx, expire := testnet.Expiring(t)
	client := &http.Client{Transport: tripper(func(r *http.Request) (*http.Response, error) {
		defer expire() // once the status has arrived
		return d.Client().Transport.RoundTrip(r)
	})}
	id, err := at(t, whatsapp.CloudConfig{BaseURL: d.URL, Client: client}).Send(ctx, delivery)
	require.NoError(t, err)
	require.Empty(t, id)
}

func TestRetryAfterOfTheProvider(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL})
	d.answers(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", "60")
		says(http.StatusTooManyRequests, `{"error":"Rate limit exceeded"}`)(w, r)
	})
	_, err := transport.Send(context.Background(), delivery)
	f := failure(t, err)
	require.Equal(t, policy.CategoryRateLimited, f.Category)
	require.Equal(t, "http_429", f.Code)
	require.Equal(t, time.Minute, f.RetryAfter)
	require.False(t, f.RetryAlone || f.OutcomeUnknown)
	require.Equal(t, policy.ScopeTenant, f.Scope, "another tenant has another account")

	d.answers(func(w http.ResponseWriter, r *http.Request) { // by a clock that is five hours early
		w.Header().Set("Date", time.Now().Add(5*time.Hour).UTC().Format(http.TimeFormat))
		w.Header().Set("Retry-After", time.Now().Add(5*time.Hour+time.Minute).UTC().Format(http.TimeFormat))
		says(http.StatusTooManyRequests, `{"error":"Rate limit exceeded"}`)(w, r)
	})
	_, err = transport.Send(context.Background(), delivery)
	require.InDelta(t, time.Minute, failure(t, err).RetryAfter, float64(2*time.Second))
}

func proxyAt(address string) func(*http.Request) (*url.URL, error) {
	return http.ProxyURL(&url.URL{Scheme: "http", Host: address})
}

// TestOneAttemptIsOneRequestOverHTTP2 has the server end the stream after it has read the request.
func TestOneAttemptIsOneRequestOverHTTP2(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if requests.Add(1) > 1 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusOK)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	transport := at(t, whatsapp.CloudConfig{BaseURL: server.URL, Client: server.Client()})
	_, err := transport.Send(context.Background(), delivery)
	require.NoError(t, err)
	_, err = transport.Send(context.Background(), delivery)
	f := failure(t, err)
	require.Equal(t, "no_answer", f.Code)
	require.True(t, f.OutcomeUnknown)
	require.EqualValues(t, 2, requests.Load())
}

// The answer to the first attempt is lost, and the second one has the same key and body.
func TestKapsosQueueRecognisesARepeat(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL, Queue: true})
	d.answers(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	_, err := transport.Send(context.Background(), delivery)
	require.True(t, failure(t, err).OutcomeUnknown)
	d.answers(says(http.StatusAccepted, `{"messages":[{"status":"queued"}]}`))
	id, err := transport.Send(context.Background(), delivery)
	require.NoError(t, err)
	require.Empty(t, id, "it arrives by webhook")

	require.Len(t, d.requests(), 2)
	first, second := d.requests()[0], d.requests()[1]
	require.Equal(t, "/1055/messages/batch", first.path)
	require.Equal(t, delivery.ProviderKey, first.header.Get("Idempotency-Key"))
	require.Equal(t, first.header.Get("Idempotency-Key"), second.header.Get("Idempotency-Key"))
	require.Equal(t, first.body, second.body)
	require.Regexp(t, `^\{"messages":\[\{.*"biz_opaque_callback_data":"`+delivery.Reference()+`"`, string(first.body))

	d.answers(says(http.StatusOK, `{"messages":[{"status":"refused","error":{"code":132000}}]}`))
	_, err = transport.Send(context.Background(), delivery)
	require.Equal(t, "132000", failure(t, err).Code)
	require.Equal(t, policy.Permanent, policy.Classify(err))
}

func TestAUserWithoutANumber(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL})
	for _, id := range []string{"US.13491208655302741918", "US.ENT.11815799212886844830"} {
		to := delivery
		to.Recipient = id
		_, err := transport.Send(context.Background(), to)
		require.NoError(t, err)
		got := d.requests()
		require.Contains(t, string(got[len(got)-1].body), `"recipient":"`+id+`"`)
		require.NotContains(t, string(got[len(got)-1].body), `"to":`)
	}
	for _, id := range []string{"us.1349", "US.", "US.13 49", "USA.1349", "US.1349\n"} {
		to := delivery
		to.Recipient = id
		_, err := transport.Send(context.Background(), to)
		require.Equal(t, "invalid_number", failure(t, err).Code)
	}
}
