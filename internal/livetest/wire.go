package livetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/sleep"
)

// mockURL is the URL of a mock in memory.
const mockURL = "https://mock.invalid"

// network returns a transport for a server on loopback, or for the real providers if override is
// empty. Only the latter has a resolver of its own, which testnet.Offline does not affect.
func network(override string) (*http.Transport, error) {
	if override != "" {
		u, err := url.Parse(override)
		if err != nil || !net.ParseIP(u.Hostname()).IsLoopback() {
			return nil, errors.New(Prefix + `URL must be "mock" or a URL with a loopback address`)
		}
		return &http.Transport{}, nil
	}
	dialer := &net.Dialer{Timeout: 10 * time.Second, Resolver: &net.Resolver{}}
	transport := &http.Transport{DialContext: dialer.DialContext, ForceAttemptHTTP2: true}
	if proxy := os.Getenv("HTTPS_PROXY"); proxy != "" { // testnet.Offline has set NO_PROXY
		transport.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy) }
	}
	return transport, nil
}

// direct passes requests to a handler without a connection.
type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// limits paces and counts the requests to one provider.
type limits struct {
	pace time.Duration
	cap  int

	mu   sync.Mutex
	used int
	next time.Time // when the next request may start
}

// admit waits until a request with the given cost may start, unless it would exceed the cap.
func (l *limits) admit(ctx context.Context, cost int) error {
	l.mu.Lock()
	if cost > 0 && l.used+cost > l.cap {
		l.mu.Unlock()
		return fmt.Errorf("the run has reached its cap of %d", l.cap)
	}
	l.used += cost
	var wait time.Duration
	if l.pace > 0 {
		wait = max(time.Until(l.next), 0)
		l.next = time.Now().Add(wait + l.pace)
	}
	l.mu.Unlock()
	sleep.For(ctx, wait)
	return nil
}

// uncapped is the key of a context value that exempts a request from the cap.
type uncapped struct{}

var recipientField = regexp.MustCompile(`(?i)"(to|cc)(addresses)?":`)

func cost(r *http.Request, body []byte) int {
	if r.Method == http.MethodGet || r.Context().Value(uncapped{}) != nil {
		return 0
	}
	return max(len(recipientField.FindAll(body, -1)), 1)
}

// Exchange is a request and what came of it.
type Exchange struct {
	// Path is the path of the URL, and Request is the body.
	Path, Request string
	// Status is zero if there was no response.
	Status int
	// Response is the body of the response, or the error if there was none.
	Response string

	amazon string // the action and the name of the error, which Amazon puts into headers
}

// String describes the response. It undoes the escapes of JSON, which could hide a secret from the
// program that removes them.
func (e Exchange) String() string {
	var decoded any
	if json.Unmarshal([]byte(e.Response), &decoded) == nil {
		e.Response = fmt.Sprint(decoded)
	}
	text := fmt.Sprintf("%s %s -> %d %s", e.Path, e.amazon, e.Status, e.Response)
	return strings.Join(strings.Fields(text), " ")
}

// wire is the transport of one check. It applies the limits, and keeps the exchanges.
type wire struct {
	next   http.RoundTripper
	limits *limits
	abort  func(error) // fails the check and ends its context

	mu        sync.Mutex
	exchanges []Exchange
}

func (w *wire) RoundTrip(r *http.Request) (response *http.Response, err error) {
	r = r.Clone(r.Context())
	var request, body []byte
	if r.Body != nil {
		if request, r.Body, err = buffer(r.Body); err != nil {
			return nil, err
		}
	} else {
		r.Body = http.NoBody
	}
	if err := w.limits.admit(r.Context(), cost(r, request)); err != nil {
		w.abort(err)
		return nil, err
	}
	e := Exchange{Path: r.URL.Path, Request: string(request), amazon: r.Header.Get("X-Amz-Target")}
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.exchanges = append(w.exchanges, e)
	}()
	if response, err = w.next.RoundTrip(r); err == nil {
		body, response.Body, err = buffer(response.Body)
	}
	if err != nil {
		e.Response = err.Error()
		return nil, err
	}
	e.Status, e.Response = response.StatusCode, string(body)
	if r.URL.RawQuery != "" && e.Status == http.StatusOK {
		e.Response = "(a list, which may have the account's other emails)"
	}
	e.amazon += " " + response.Header.Get("X-Amzn-Errortype")
	return response, nil
}

// buffer reads and closes a body, and returns its content and a replacement.
func buffer(body io.ReadCloser) ([]byte, io.ReadCloser, error) {
	defer body.Close()
	content, err := io.ReadAll(body)
	return content, io.NopCloser(bytes.NewReader(content)), err
}
