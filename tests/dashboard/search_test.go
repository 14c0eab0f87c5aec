package dashboard

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// longSearch is a database in which a search for 48213 needs several requests, and finds three
// messages. Each is followed by a hidden match, which Reveal takes long to refuse.
type longSearch struct {
	db   *gorm.DB
	hold chan struct{} // the oldest hidden match waits until this is closed
}

func newLongSearch(t *testing.T) longSearch {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	for i, kind := range []string{"order_confirmation", "order_shipped", "review_request"} {
		rig.Enqueue(t, db,
			outbox.Message{Topic: "email", Type: kind, TenantID: "acme", Payload: "Order #48213"},
			outbox.Message{Topic: "salaries", Type: fmt.Sprint(i), Payload: 48213})
	}
	// No step of the scan has two pairs.
	rig.Exec(t, db, "UPDATE outbox SET id = -id")
	rig.Exec(t, db, "UPDATE outbox SET id = (1 - id) / 2 * 5000 + (1 - id) % 2")
	for i := range 3 {
		at := time.Now().UTC().AddDate(0, 0, 4*i-12)
		change(t, db, map[string]any{"created_at": at}, "id >= ?", 5000*(i+1))
	}
	return longSearch{db, make(chan struct{})}
}

func (s longSearch) options() dashboard.Options {
	return dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
		Timeout:   time.Minute,
		Reveal: func(r *http.Request, record outbox.Record) bool {
			if record.Topic != "salaries" {
				return true
			}
			time.Sleep(700 * time.Millisecond) // longer than one call of Search may scan
			if record.Type == "0" {
				select {
				case <-s.hold:
				case <-r.Context().Done():
				}
			}
			return false
		},
	}
}

func searchFor(page *browser.Page, home, text string) {
	page.Visit(home + "search")
	page.Fill("ID, key", text)
	page.Click("Search")
}

const (
	searchHasEnded = `document.querySelector("main").innerText.includes("The search is complete") &&
		!document.querySelector(".progress")`
	buttonIsShown = `document.querySelector("form.continue button")?.offsetWidth > 0`
)

// lookAt checks a page's accessibility and width, and takes its screenshots.
func lookAt(page *browser.Page, name string) {
	page.CheckAccessibility()
	page.ColorScheme("light")
	page.Screenshot(name)
	page.ColorScheme("dark")
	page.Resize(360, 640)
	page.CheckWidth()
	page.Screenshot(name + "-dark-narrow")
	page.Resize(1280, 800)
	page.ColorScheme("light")
}

func TestASearchContinuesUntilItIsStopped(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	s := newLongSearch(t)
	page := chromium.Open(t)
	searchFor(page, serve(t, s.db, s.options()), "#48213")
	page.Await(`document.querySelector(".progress")?.innerText.includes("Searching older messages")`)
	require.Contains(t, page.Text(".records"), "review_request")
	require.Contains(t, page.Text("#results"), "All messages since")
	require.False(t, browser.Eval[bool](page, buttonIsShown))
	require.Equal(t, "Stop", page.Text(":focus"))
	require.Less(t, browser.Eval[int](page, `document.querySelector(".progress progress").value`), 100)
	require.Positive(t, browser.Eval[float64](page, `document.querySelector(".progress progress").position`))
	lookAt(page, "search-running")

	page.Press("Stop")
	page.Await(buttonIsShown)
	require.Contains(t, page.Text(".total"), "At least")
	require.Contains(t, page.Text(".records"), "review_request")
	lookAt(page, "search-stopped")

	close(s.hold)
	page.Press("Search older messages")
	page.Await(searchHasEnded)
	require.Equal(t, "3 messages match.", page.Text(".total"))
	require.Regexp(t, `(?s)review_request.*order_shipped.*order_confirmation`, page.Text(".records"))
	require.NotContains(t, page.URL(), "48213")
	lookAt(page, "search-ended")

	hit := page.OpenIn("order_shipped", "email")
	require.Contains(t, hit.URL(), "/messages/10000")
	hit.Close()
	require.Equal(t, "3 messages match.", page.Text(".total"), "the list is still there")
}

func TestAFleetsSearchContinuesWithoutAClick(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	s := newLongSearch(t)
	close(s.hold)
	empty := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, empty.Use(outbox.Plugin{}))
	fleet, err := dashboard.NewFleet(map[string]*gorm.DB{"EU": s.db, "US": empty}, s.options())
	require.NoError(t, err)
	page := chromium.Open(t)
	searchFor(page, publish(t, fleet, fleet.Run), "48213")
	page.Await(`!document.querySelector("form.continue") && ` + searchHasEnded)
	require.Regexp(t, `(?s)EU\s+3 messages match.*US\s+No message found`, page.Text("#results"))
	lookAt(page, "search-fleet")
	page.Press("Delete content")
	require.Contains(t, browser.Eval[string](page, `document.activeElement.validationMessage`), "Select the messages")
	require.Contains(t, page.Text(".bulk"), "Select the messages first")
	require.Contains(t, page.OpenIn("order_confirmation", "email").URL(), "/databases/EU/messages/5000")
}

func TestAButtonThatNeedsTicksBlocksNothingElse(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "email", OrderingKey: "order:48213"}}, 51)...)
	home := serve(t, db, dashboard.Options{Timeout: time.Minute})
	page := chromium.Open(t)
	refused := func() {
		searchFor(page, home, "48213")
		page.Press("Delete content")
		require.Equal(t, home+"search", page.URL())
	}
	refused()
	page.Tick("Select record 51")
	page.Click("Cancel")
	require.Contains(t, page.Text("h1"), "Cancel 1 message")
	refused()
	page.Tick("Select record 51")
	page.Click("Delete content")
	require.Contains(t, page.Text("h1"), "Delete the content of")
}

func TestWithoutScriptsAButtonContinuesASearch(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	s := newLongSearch(t)
	close(s.hold)
	page := chromium.Open(t)
	page.DisableScripts()
	searchFor(page, serve(t, s.db, s.options()), "48213")
	require.Contains(t, page.Text(".total"), "At least 1 message matches.")
	for browser.Eval[bool](page, buttonIsShown) {
		page.Click("Search older messages")
	}
	require.Equal(t, "3 messages match.", page.Text(".total"))
}
