package dashboard

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestARedriveWarnsOfTheLimitBehindWhichItsMessagesExpire(t *testing.T) {
	rig.Long(t, "a browser")
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		code := outbox.Message{Topic: "sms", TenantID: "acme", ExpiresAt: time.Now().Add(time.Hour)}
		endAs(t, db, 400, code, "failed", "network", "503")
		home, page := serve(t, db, revealing), chromium.Open(t)
		page.Visit(home + "lanes")
		page.Click("Limit another lane")
		page.Fill("Topic", "sms")
		page.Fill("Tenant", "acme")
		page.Fill("Messages per minute", "3")
		page.Fill("Reason", "import")
		page.Click("Set the rate")
		inspect(page, "limit-lanes")

		page.Visit(home + "redrive?topic=sms")
		require.Contains(t, page.Text(".limit"), "The tenant acme in topic sms is limited to 3/min. Messages may expire behind this limit")

		page.Visit(home + "redrive?topic=sms&tenant=acme")
		require.Contains(t, page.Text(".limit .bad"), "At that rate, 400 messages take 2 h 13 min, but the first of them expires in")
		inspect(page, "limit-redrive")
		confirm(page, "Redrive")
		require.Contains(t, page.Text("#operation"), "is limited to 3/min. A message that expires behind this limit is never sent.")
		inspect(page, "limit-result")
		page.Click("Change the limit")
		require.Equal(t, "import", page.Value("Reason"))
	})
}

// withWaitingCopy runs a test on each engine, with John's invoice sent to Jon as record 1. Its
// corrected copy, record 2, is waiting.
func withWaitingCopy(t *testing.T, test func(t *testing.T, db *gorm.DB, page *browser.Page, home string)) {
	rig.Long(t, "a browser")
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Type: "invoice", Recipient: "jon@example.com"})
		process(t, db, "email", accept)
		home, page := serve(t, db, revealing), chromium.Open(t)
		page.Visit(home + "messages/1")
		correctTo(page, "john@example.com")
		test(t, db, page, home)
	})
}

func TestAnErasureListsTheCopyThatItCancels(t *testing.T) {
	withWaitingCopy(t, func(t *testing.T, db *gorm.DB, page *browser.Page, home string) {
		searchFor(page, home, "jon@example.com")
		page.Settle()
		page.Tick("Select record 1")
		page.Click("Delete content")
		require.Contains(t, page.Text("main"), "A copy that is still waiting is cancelled")
		require.Regexp(t, `(?s)Record 2.*Pending`, page.Text(".others"))
		inspect(page, "erase-listed-copy")
		confirmation := page.URL()
		page.Click("Record 2")
		require.Contains(t, page.Text(".correction"), "This is a copy of record 1")
		page.Visit(confirmation)
		confirm(page, "Delete content")
		require.Equal(t, 2, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE redacted_at IS NOT NULL"))
	})
}

func TestCancellingACopyLeadsToCorrectingIt(t *testing.T) {
	withWaitingCopy(t, func(t *testing.T, db *gorm.DB, page *browser.Page, home string) {
		page.Click("Cancel…")
		require.Contains(t, page.Text("#copy"), "This is the only copy that record 1 can have.")
		inspect(page, "cancel-copy")
		page.Click("Correct the recipient")
		page.Fill("New recipient", "john@example.org")
		page.Click("Correct and send")
		require.Equal(t, "john@example.org", rig.Scalar[string](t, db, "SELECT recipient FROM outbox WHERE status = 'pending'"))

		page.Click("Cancel…")
		confirm(page, "Cancel 1 message")
		page.Visit(home + "messages/1")
		require.Contains(t, page.Text("#correct"), "That copy was cancelled")
		require.NotRegexp(t, "Correct that copy|Send again", page.Text("main"))
		inspect(page, "cancelled-copy")
	})
}
