package dashboard

import (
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

// endAs adds n messages that have ended with a status and a cause.
func endAs(t *testing.T, db *gorm.DB, n int, m outbox.Message, status, category, code string) {
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{m}, n)...)
	rig.Exec(t, db, `UPDATE outbox SET status = ?, attempts = 1, dead_at = created_at, last_error_category = ?,
		last_error_code = ? WHERE status = 'pending'`, status, category, code)
}

// inspect checks a page at the widths of a desktop and a phone.
func inspect(page *browser.Page, name string) {
	page.CheckAccessibility()
	page.Screenshot(name)
	page.Resize(360, 640)
	page.CheckWidth()
	page.Screenshot(name + "-narrow")
	page.Resize(1280, 800)
}

func TestAnOutageInWhichMessagesExpire(t *testing.T) {
	rig.Long(t, "a browser")
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		endAs(t, db, 1, outbox.Message{Topic: "email"}, "rejected", "rejected", "550")
		endAs(t, db, 120, outbox.Message{Topic: "email", Type: "receipt"}, "failed", "network", "503")
		endAs(t, db, 30, outbox.Message{Topic: "email", Type: "code"}, "expired", "network", "503")
		home := serve(t, db, dashboard.Options{Timeout: time.Minute})
		page := chromium.Open(t)
		page.Visit(home)
		attention := page.Text(".attention")
		require.Contains(t, attention, "120 messages failed for good in the last hour; most common cause: network / 503")
		require.Contains(t, attention, "rejected or expired in the last hour; most common cause: network / 503")
		require.NotContains(t, attention, "550")
		inspect(page, "outage-overview")
		page.Click("network / 503")
		page.Click("Redrive all")
		require.Contains(t, page.Text("h1"), "Redrive 120 messages")
	})
}

func TestARedriveOfMessagesThatExpireSoon(t *testing.T) {
	rig.Long(t, "a browser")
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		code := outbox.Message{Topic: "sms", ExpiresAt: time.Now().Add(9 * time.Minute)}
		endAs(t, db, 1380, code, "failed", "network", "503")
		page := chromium.Open(t)
		page.Visit(serve(t, db, dashboard.Options{Timeout: time.Minute}) + "redrive?topic=sms")
		const warning = "messages may expire before their turn"
		require.Contains(t, page.Text("main"), "The first of these messages expires at")
		require.NotContains(t, page.Text("main"), warning)

		page.TabTo("Rate")
		page.Keys("Over 10")
		require.Contains(t, page.Text("main"), warning)
		inspect(page, "outage-redrive")

		browser.Eval[any](page, `document.querySelector("form.confirm").reset()`)
		page.Fill("Type 1380", "1,380")
		confirm(page, "Redrive")
		require.Contains(t, page.Text("main"), "1,380 of 1,380 messages")
		require.Zero(t, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE due_at >= expires_at"))
	})
}
