package livetest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Fear makes a mock behave as we hope that its provider does not.
type Fear func(mock http.Handler) http.Handler

// Reads makes the mock read each match of a pattern as the replacement, in the bodies and the
// header values of its requests.
func Reads(pattern, replacement string) Fear {
	re := regexp.MustCompile(pattern)
	return func(mock http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // it is in memory
			r = r.Clone(r.Context())
			r.Body = io.NopCloser(bytes.NewReader(re.ReplaceAll(body, []byte(replacement))))
			for _, values := range r.Header {
				values[0] = re.ReplaceAllString(values[0], replacement)
			}
			mock.ServeHTTP(w, r)
		})
	}
}

// Says makes the mock write the replacement for each match of a pattern in a response's body.
func Says(pattern, replacement string) Fear {
	re := regexp.MustCompile(pattern)
	return func(mock http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			said := httptest.NewRecorder()
			mock.ServeHTTP(said, r)
			for name, values := range said.Header() {
				w.Header()[name] = values
			}
			w.WriteHeader(said.Code)
			_, _ = w.Write(re.ReplaceAll(said.Body.Bytes(), []byte(replacement)))
		})
	}
}

// Responds replaces the mock's response to each request whose path or body matches a pattern.
func Responds(pattern string, response http.HandlerFunc) Fear {
	re := regexp.MustCompile(pattern)
	return func(mock http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // it is in memory
			r.Body = io.NopCloser(bytes.NewReader(body))
			if re.MatchString(r.URL.Path) || re.Match(body) {
				response(w, r)
			} else {
				mock.ServeHTTP(w, r)
			}
		})
	}
}

// Failures runs a check against a new mock with the fears, and returns its failures instead of
// reporting them.
func (s Suite) Failures(t *testing.T, check func(*Run), fears ...Fear) []string {
	mock := s.Mock(t, sample)
	for _, fear := range fears {
		mock = fear(mock)
	}
	var caught catcher
	synctest.Test(t, func(t *testing.T) {
		caught.TB = t
		w := &wire{next: direct{mock}, limits: &limits{cap: s.Cap}}
		var checking sync.WaitGroup // FailNow ends the goroutine that calls it
		checking.Go(func() { check(newRun(context.Background(), &caught, mockURL, sample, w)) })
		checking.Wait()
	})
	t.Logf("failed as expected: %q", caught.failures)
	return caught.failures
}

// catcher keeps the failures that testify reports.
type catcher struct {
	testing.TB
	mu       sync.Mutex
	failures []string
}

func (c *catcher) Errorf(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = append(c.failures, fmt.Sprintf(format, args...))
}

func (c *catcher) FailNow() { runtime.Goexit() }
