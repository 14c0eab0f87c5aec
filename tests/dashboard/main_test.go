// Package dashboard tests the dashboard in a browser, as a person uses it.
package dashboard

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// chromium is the browser that all tests share.
var chromium *browser.Browser

func TestMain(m *testing.M) { os.Exit(runTests(m)) }

func runTests(m *testing.M) int {
	if flag.Parse(); testing.Short() {
		return rig.Main(m) // the tests skip themselves
	}
	var err error
	if chromium, err = browser.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer chromium.Stop()
	return rig.Main(m)
}

// serve serves the dashboard of a database below the path /admin/outbox/, and returns its URL.
// Everything is allowed unless the options say otherwise.
func serve(t testing.TB, db *gorm.DB, o dashboard.Options) string {
	t.Helper()
	if o.Authorize == nil {
		o.Authorize = func(*http.Request, dashboard.Action) error { return nil }
	}
	pages, err := dashboard.New(db, o)
	require.NoError(t, err)
	return publish(t, pages, pages.Run)
}

// publish serves a dashboard below the path /admin/outbox/, and returns its URL.
func publish(t testing.TB, pages http.Handler, run func(context.Context) error) string {
	mux := http.NewServeMux()
	mux.Handle("/admin/outbox/", pages)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	server := httptest.NewServer(mux)
	t.Cleanup(func() {
		server.Close()
		stop()
		require.NoError(t, <-ended)
	})
	return server.URL + "/admin/outbox/"
}
