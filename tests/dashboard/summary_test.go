package dashboard

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// slowNight serves an outbox whose summary of last night takes several steps, of which a quick
// request has time for only the first. A long request waits until the test lets it pass.
type slowNight struct {
	db   *gorm.DB
	url  string // of the night's failures
	pass chan struct{}
}

func serveSlowNight(t *testing.T) slowNight {
	n := slowNight{db: rig.New(t).DB, pass: make(chan struct{}, 1)}
	night := time.Now().UTC().Add(-12 * time.Hour)
	for range 6 {
		rig.Enqueue(t, n.db, outbox.Message{Topic: "whatsapp", TenantID: "acme"})
	}
	change(t, n.db, map[string]any{"status": "sent", "created_at": night, "due_at": night, "sent_at": night}, "id > 0")
	rig.Exec(t, n.db, "CREATE TABLE spread AS SELECT * FROM outbox; UPDATE spread SET id = 2500 * id; "+
		"DELETE FROM outbox; INSERT INTO outbox OVERRIDING SYSTEM VALUE SELECT * FROM spread")

	var quick atomic.Bool
	slowDown := func(db *gorm.DB) {
		if strings.Contains(db.Statement.SQL.String(), "judged") && quick.Swap(false) {
			time.Sleep(600 * time.Millisecond) // longer than a quick scan
		}
	}
	require.NoError(t, dbconn.Session(t.Context(), n.db).Callback().Row().Before("gorm:row").Register("slow", slowDown))
	pages, err := dashboard.New(n.db, dashboard.Options{Authorize: dashboard.ReadOnly, Timeout: time.Minute})
	require.NoError(t, err)
	n.url = publish(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("long") {
			select {
			case <-n.pass:
			case <-r.Context().Done():
				return
			}
		} else if strings.HasSuffix(r.URL.Path, "/failures") {
			quick.Store(true)
		}
		pages.ServeHTTP(w, r)
	}), pages.Run)
	n.url += "failures?ended_from=" + night.Add(-time.Hour).Format(time.RFC3339) +
		"&ended_to=" + night.Add(time.Hour).Format(time.RFC3339)
	return n
}

// inspectSummary checks the looks of a page in both color schemes and on a phone.
func inspectSummary(page *browser.Page, name string) {
	page.CheckAccessibility()
	page.Screenshot("summary-" + name)
	page.ColorScheme("dark")
	page.Resize(320, 640)
	page.CheckWidth()
	page.Screenshot("summary-" + name + "-dark-narrow")
	page.Resize(1280, 800)
	page.ColorScheme("light")
}

func TestASummaryContinuesByItself(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	n := serveSlowNight(t)
	page := chromium.Open(t)
	page.Visit(n.url)
	require.Contains(t, page.Text(".empty"), "Unknown")
	page.Press("By time of enqueue")
	require.Regexp(t, `Sent at once\s+1\+`, page.Text("#groups"))
	require.Contains(t, page.Text(".progress"), "Reading the remaining messages")
	n.pass <- struct{}{}
	page.Await(`!document.querySelector(".progress")`)
	require.Contains(t, page.Text(".empty.good"), "6 messages were sent")
	inspectSummary(page, "clear")

	// Only the oldest record, which the quick scan does not reach, has trouble.
	change(t, n.db, map[string]any{
		"created_at": time.Now().AddDate(0, 0, -3), "report_status": "failed", "report_code": "131042",
	}, "id = 2500")
	n.pass <- struct{}{}
	page.Visit(n.url)
	page.Await(`document.querySelector(".empty.minor") !== null`)
	require.Contains(t, page.Text(".empty.minor"), "131042")
	inspectSummary(page, "trouble")
	page.Visit(browser.Eval[string](page, `document.querySelector(".numbers a").href`))
	require.Contains(t, page.Text(".total"), "1 message matches.")
}

func TestAStoppedSummaryOffersAButton(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	n := serveSlowNight(t)
	page := chromium.Open(t)
	page.Visit(n.url)
	page.Press("Stop")
	page.Await(`!document.querySelector(".progress")`)
	require.Contains(t, page.Text(".empty"), "Unknown")
	require.Contains(t, page.Text("form.continue"), "Read the remaining messages")
	inspectSummary(page, "partial")
}

func TestASummaryContinuesWithoutScripts(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	n := serveSlowNight(t)
	page := chromium.Open(t)
	page.DisableScripts()
	page.Visit(n.url)
	require.Contains(t, page.Text(".empty"), "Unknown")
	n.pass <- struct{}{}
	page.Click("Read the remaining messages")
	require.Contains(t, page.Text(".empty.good"), "6 messages were sent")
}
