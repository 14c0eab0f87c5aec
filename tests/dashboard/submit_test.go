package dashboard

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// slowForms is a dashboard that carries out each submitted form at once, but responds only after
// respond has been called.
type slowForms struct {
	home    string
	handled atomic.Int32
	respond func()
}

func serveSlowForms(r *rig.Rig) *slowForms {
	options := revealing
	options.Authorize = func(*http.Request, dashboard.Action) error { return nil }
	pages, err := dashboard.New(r.DB, options)
	require.NoError(r, err)
	responding := make(chan struct{})
	s := &slowForms{respond: sync.OnceFunc(func() { close(responding) })}
	s.home = publish(r, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		response := httptest.NewRecorder()
		pages.ServeHTTP(response, request)
		if request.Method == http.MethodPost {
			s.handled.Add(1)
			<-responding
		}
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w) // the browser may have left
	}), pages.Run)
	r.Cleanup(s.respond)
	return s
}

func TestADoubleClickSubmitsAFormOnce(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	for path, c := range map[string]struct{ button, result string }{
		"cancel?topic=email":    {"Cancel 300 messages", "300 of 300 messages have been cancelled."},
		"redact?recipient_of=1": {"Delete content", "300 of 300 messages have"},
	} {
		t.Run(path, func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(300, outbox.Message{Topic: "email", Recipient: "ana@example.com"})
			server, page := serveSlowForms(r), chromium.Open(t)
			page.Visit(server.home + path)
			click := page.PointAt(c.button)
			click()
			r.Await("the first request", func() bool {
				return server.handled.Load() == 1 && r.Count("status = 'pending'") == 0
			})
			click()
			server.respond()

			page.Text("#operation")
			page.Await(`document.querySelector("#operation .badge").innerText != "Running"`)
			require.Contains(t, page.Text("#operation"), c.result)
			require.EqualValues(t, 1, server.handled.Load())
		})
	}
}

func TestAFormWorksAgainAfterStopAndBack(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, rig.Mail("sale"))
	server, page := serveSlowForms(r), chromium.Open(t)
	page.Visit(server.home + "pause?topic=email")
	click := page.PointAt("Pause delivery")
	click()
	r.Await("the first request", func() bool { return server.handled.Load() == 1 })
	page.Stop()
	r.Await("a request after Stop", func() bool {
		click() // the page learns of the Stop a moment later
		return server.handled.Load() == 2
	})
	page.Stop()
	server.respond()

	page.Visit(server.home + "resume?topic=email")
	page.Click("Resume")
	page.Back("form.confirm")
	page.Click("Resume")
	require.EqualValues(t, 4, server.handled.Load())
}

func TestAFormWorksAgainAfterItHasOpenedANewTab(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "email", Recipient: "ana@example.com"})
	server, page := serveSlowForms(r), chromium.Open(t)
	server.respond()
	page.Visit(server.home + "messages/1")
	click := page.PointAt("Show private data")
	for tabs := range int32(2) {
		click(browser.InNewTab)
		r.Await("the request of a new tab", func() bool { return server.handled.Load() == tabs+1 })
		browser.Eval[any](page, "window.later = false; setTimeout(() => (window.later = true))")
		r.Await("the page's timers", func() bool { return browser.Eval[bool](page, "window.later") })
	}
	require.Equal(t, server.home+"messages/1", page.URL())
}
