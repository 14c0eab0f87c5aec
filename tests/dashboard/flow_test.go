package dashboard

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// withAndWithoutScripts runs a test in a browser with scripts, and in one without.
func withAndWithoutScripts(t *testing.T, test func(page *browser.Page)) {
	t.Run("with scripts", func(t *testing.T) { test(chromium.Open(t)) })
	t.Run("without scripts", func(t *testing.T) {
		page := chromium.Open(t)
		page.DisableScripts()
		test(page)
	})
}

// TestFindTheCause goes from the overview to the reason why a message has not been sent.
func TestFindTheCause(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	openShop(t, db, 1)
	home := serve(t, db, dashboard.Options{})
	withAndWithoutScripts(t, func(page *browser.Page) {
		page.Visit(home)
		require.Contains(page, page.Text(".hero"), "7 min")
		page.Click("20 messages")
		require.Contains(page, page.Text("h1"), "Failures")
		page.Click("template / missing_variable")
		require.Equal(page, 12, browser.Eval[int](page, `document.querySelectorAll("tbody tr").length`))
		page.ClickIn("newsletter_december", "email")
		require.Contains(page, page.Text(".why"), "template/missing_variable")
		require.Contains(page, page.Text(".timeline"), "Attempt 1 failed")
		require.NotContains(page, page.Text("main"), secret)
	})
}

func TestFilter(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	openShop(t, db, 1)
	home := serve(t, db, dashboard.Options{})
	withAndWithoutScripts(t, func(page *browser.Page) {
		page.Visit(home)
		page.Click("Messages")
		page.Fill("Topic", "email")
		page.Press("More filters")
		page.Fill("Type", "invoice")
		page.Fill("Tenant", "acme")
		page.Click("Filter")
		page.Click("Rejected")
		require.Equal(page, "email", page.Value("Topic"))
		table := page.Text("table")
		require.Equal(page, 2, strings.Count(table, "email invoice"), table)

		colleague := chromium.Open(page)
		colleague.Visit(page.URL())
		require.Equal(page, strings.Count(table, "\n"), strings.Count(colleague.Text("table"), "\n"))
		page.Click("Clear all")
		page.Click("Next page")
		page.Click("First page")
	})
}

func TestPauseAndResume(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	openShop(t, db, 1)
	home := serve(t, db, dashboard.Options{Actor: func(*http.Request) string { return "ana" }})
	withAndWithoutScripts(t, func(page *browser.Page) {
		page.Visit(home)
		page.Click("Lanes")
		page.ClickIn("email", "Pause")
		require.Equal(page, "email", page.Value("Topic"))
		page.Fill("For", "4h")
		page.Fill("Reason", "new templates")
		page.Click("Pause delivery")
		require.Contains(page, page.Text("table"), "ana: new templates")
		lanes, err := outbox.Lanes(db)
		require.NoError(page, err)
		require.Len(page, lanes, 2)
		require.Equal(page, policy.HoldPaused, lanes[0].Reason)

		page.ClickIn("email", "Resume")
		page.Click("Resume delivery")
		require.NotContains(page, page.Text("table"), "ana: new templates")
		lanes, err = outbox.Lanes(db)
		require.NoError(page, err)
		require.Len(page, lanes, 1)
	})
}

func TestReveal(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	openShop(t, r.DB, 1)
	onlyEmail := func(_ *http.Request, record outbox.Record) bool { return record.Topic == "email" }
	home := serve(t, r.DB, dashboard.Options{Reveal: onlyEmail})
	withAndWithoutScripts(t, func(page *browser.Page) {
		page.Visit(home + "messages?topic=email")
		page.ClickIn("order_confirmation", "email")
		require.NotContains(page, page.Text("main"), secret)
		page.Click("Show private data")
		require.Contains(page, page.Text(".private"), secret)

		page.Visit(home + "messages?topic=orders")
		page.ClickIn("order.paid", "orders")
		require.NotContains(page, page.Text("main"), "Show private data")
		forged := `{ const form = document.createElement("form"); form.method = "post"; form.action = location + "/reveal";
			form.innerHTML = "<button>Forged</button>"; document.querySelector("main").append(form) }`
		browser.Eval[any](page, forged)
		page.Refused(http.StatusForbidden, func() { page.Click("Forged") })
		require.NotContains(page, page.Text("main"), secret)
	})
}

// TestOtherSites submits a form of another site, as an attacker would have the browser do.
func TestOtherSites(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	home := serve(t, db, dashboard.Options{})
	evil := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte(`<link rel="icon" href="data:,"><form method="post" action="` + home + `pause">
			<input name="topic" value="email"><button>Win a prize</button></form>`))
	}))
	defer evil.Close()
	withAndWithoutScripts(t, func(page *browser.Page) {
		for _, site := range []string{evil.URL, strings.Replace(evil.URL, "127.0.0.1", "localhost", 1)} {
			page.Visit(site)
			page.Refused(http.StatusForbidden, func() { page.Click("Win") })
			require.Contains(page, page.Text("main"), "another site")
		}
		lanes, err := outbox.Lanes(db)
		require.NoError(page, err)
		require.Empty(page, lanes)
	})
}
