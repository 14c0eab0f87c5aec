package outboxtest

import (
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// GuardHTTP fails the test if the client makes a request inside an open transaction on db. Such a
// request is a dual write: a rollback does not undo it, and a slow provider keeps the transaction
// open. The failure shows where the transaction began and where the request was made. The request
// itself still goes through. The guard is removed when the test ends.
//
// Call GuardHTTP before passing db to the application. It sees transactions started by
// [gorm.DB.Transaction] and [gorm.DB.Begin], and the implicit transaction around a single write, in
// which model hooks such as AfterCreate run.
//
// A request belongs to an open transaction if its goroutine began that transaction or ran a
// statement in it. The guard therefore misses requests from other goroutines, requests through
// other clients, and transactions that bypass GORM. It cannot be used in a test that wraps the
// application in a transaction to roll back at the end, because it would report every request.
// Parallel tests can share db, but each needs its own client.
func GuardHTTP(t testing.TB, db *gorm.DB, client *http.Client) {
	t.Helper()
	require.NotNil(t, client, "the client is nil; pass the one that the application uses")
	open, err := watch(db)
	require.NoError(t, err)
	g := &guard{t: t, open: open, next: client.Transport, reported: map[violation]bool{}}
	client.Transport = g
	t.Cleanup(func() {
		client.Transport = g.next
		g.end()
	})
}

// guard is the transport of a guarded client.
type guard struct {
	open *transactions
	next http.RoundTripper // nil: http.DefaultTransport

	mu       sync.Mutex
	t        testing.TB // nil after the test
	reported map[violation]bool
}

// violation is a call inside a transaction.
type violation struct{ method, host, called, began string }

// RoundTrip implements http.RoundTripper.
func (g *guard) RoundTrip(r *http.Request) (*http.Response, error) {
	if began, inside := g.open.current(); inside {
		g.report(violation{r.Method, r.URL.Host, userCode(), began})
	}
	if g.next == nil {
		return http.DefaultTransport.RoundTrip(r)
	}
	return g.next.RoundTrip(r)
}

// report fails the test, once for each place. It shows no path or query, because these can contain
// secrets.
func (g *guard) report(v violation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.t == nil || g.reported[v] {
		return
	}
	g.reported[v] = true
	g.t.Errorf("%s to %s inside a database transaction\n"+
		"\tthe call:        %s\n\tthe transaction: %s\n"+
		"\tA rollback does not undo the call. Enqueue a message in the transaction instead,\n"+
		"\tand make the call in its transport.", v.method, v.host, v.called, v.began)
}

// end ends the reports, because a test must not fail after its end.
func (g *guard) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.t = nil
	g.open.unwatch()
}

// CloseIdleConnections is called by http.Client and httptest.Server.
func (g *guard) CloseIdleConnections() {
	if next, ok := g.next.(interface{ CloseIdleConnections() }); ok {
		next.CloseIdleConnections()
	}
}
