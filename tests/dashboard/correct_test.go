package dashboard

import (
	"net/http"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// correctTo corrects the recipient of the message whose page is open.
func correctTo(page *browser.Page, recipient string) {
	page.Press("Correct the recipient")
	page.Fill("New recipient", recipient)
	page.Click("Correct and send")
}

// misdirect sends John's invoice to Jon as record 1, and corrects it. The copy is record 2.
func misdirect(t *testing.T) (r *rig.Rig, page *browser.Page, home string) {
	rig.Long(t, "a browser")
	t.Parallel()
	r = rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "email", Type: "invoice", Recipient: "jon@example.com", IdempotencyKey: "order:48213"})
	deliver(r, "email", nil)
	home, page = serve(t, r.DB, revealing), chromium.Open(t)
	page.Visit(home + "messages/1")
	correctTo(page, "john@example.com")
	return r, page, home
}

func TestErasingAStrangerSparesTheCorrectedCopy(t *testing.T) {
	r, page, home := misdirect(t)
	page.Visit(home + "messages/1")
	page.Click("Delete content")
	require.Equal(t, "Delete the content of 2 messages", page.Text("h1"))
	require.Contains(t, page.Text("#others"), "1 message to another address")
	lookAt(page, "erase-with-copy")

	searchFor(page, home, "jon@example.com")
	page.Settle()
	page.Click("Delete content")
	require.Equal(t, "Delete the content of 1 message", page.Text("h1"))
	require.Contains(t, page.Text("#spared"), "Not included: record 2")
	lookAt(page, "erase-spared")
	confirm(page, "Delete content")
	require.Equal(t, "Finished", page.Text("#operation .badge"))
	deliver(r, "email", nil)
	require.Equal(t, 1, r.Count("id = 1 AND recipient = ''"))
	require.Equal(t, 1, r.Count("id = 2 AND recipient = 'john@example.com' AND status = 'sent'"))
}

func TestAnErasureCountsTheFinishedCopiesToOtherAddresses(t *testing.T) {
	r, page, home := misdirect(t)
	deliver(r, "email", nil)
	for _, action := range []string{"Purge", "Delete content"} {
		searchFor(page, home, "jon@example.com")
		page.Settle()
		page.Click(action)
		if action == "Purge" {
			page.Click("Any age")
		}
		require.Contains(t, page.Text("h1"), "2 messages")
		require.Contains(t, page.Text("#others"), "1 message to another address")
		require.NotContains(t, page.Text("main"), "The tenant is not shown")
	}
	confirm(page, "Delete content")
	require.Equal(t, 2, r.Count("recipient = ''"))
}

func TestASearchAndTheMessagesShowACorrection(t *testing.T) {
	r, page, home := misdirect(t)
	require.Equal(t, "This is a copy of record 1, with a corrected recipient.", page.Text(".correction"))
	deliver(r, "email", policy.Failure{Category: policy.CategoryNumber, Code: "550"})
	page.Visit(home + "messages/1")
	require.Equal(t, "The recipient was corrected in its copy, record 2: Rejected", page.Text(".correction"))
	require.NotContains(t, page.Text("main"), "example.com")
	lookAt(page, "corrected-original")

	searchFor(page, home, "48213")
	page.Settle()
	require.Equal(t, "1 message matches. A copy is listed too.", page.Text(".total"))
	require.Regexp(t, `(?s)copy of 1\s+Rejected.*order:48213.*Sent\s+sent again as 2`, page.Text(".records"))
	lookAt(page, "search-copy")
	page.Tick("Select record 2")
	page.Click("Redrive")
	confirm(page, "Redrive")
	require.Equal(t, 1, r.Count("id = 2 AND status = 'pending'"))

	page.Visit(home + "messages/2")
	correctTo(page, "john@example.org")
	require.Contains(t, page.Text(".correction"), "A correction changed its recipient at")
	lookAt(page, "corrected-copy")
}

func TestAPageThatWasLoadedInFlightHasItsForm(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "sms", Type: "code", Recipient: "+14155550199"})
	finish := hang(r, "sms")
	page := chromium.Open(t)
	page.Visit(serve(t, r.DB, revealing) + "messages/1")
	require.NotContains(t, page.Text(".why"), "Correct")
	lookAt(page, "correct-in-flight")
	finish(policy.Failure{Category: policy.CategoryNumber})
	page.Await(`document.querySelector("#erase").innerText.includes("Delete content")`)
	page.Press("Correct the recipient…")
	page.Fill("New recipient", "4155550100")
	page.Refused(http.StatusBadRequest, func() { page.Click("Correct and send") })
	require.Contains(t, page.Text("[role=alert]"), "with its country code")
	page.Fill("New recipient", "+14155550100")
	page.Click("Correct and send")
	require.Equal(t, 1, r.Count("recipient = '+14155550100' AND status = 'pending'"))
}
