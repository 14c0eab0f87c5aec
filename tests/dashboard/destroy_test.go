package dashboard

import (
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

var revealing = dashboard.Options{
	Timeout: time.Minute, Reveal: func(*http.Request, outbox.Record) bool { return true },
}

func TestErasingACustomerTwiceSparesThoseWhoMentionThem(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	const ana = "ana@example.com"
	r := rig.New(t)
	r.Enqueue(2, outbox.Message{Topic: "email", TenantID: "acme", Recipient: ana})
	r.Enqueue(1, outbox.Message{Topic: "email", TenantID: "globex", Recipient: "Ana <Ana@example.com>"})
	deliver(r, "email", nil)
	r.Enqueue(2, outbox.Message{
		Topic: "email", Type: "gift", Recipient: "bob@example.com", Payload: "A gift from " + ana, Delay: time.Hour,
	})
	home, page := serve(t, r.DB, revealing), chromium.Open(t)
	searchFor(page, home, ana)
	page.Settle()
	page.Click("Delete content")
	require.Contains(t, page.Text("main"), "messages to Ana <Ana@example.com>")
	require.Regexp(t, `acme\s+2\s+globex\s+1`, page.Text("#tenants"))
	require.NotContains(t, page.URL(), "example")
	lookAt(page, "erase-person")
	page.Click("Back")
	require.Equal(t, "3 messages match.", page.Text(".total"))

	searchFor(page, home, ana)
	page.Settle()
	page.Click("Delete content")
	confirm(page, "Delete content")
	searchFor(page, home, ana)
	page.Settle()
	lookAt(page, "search-mentions")
	for _, action := range []string{"Delete content", "Purge", "Send again", "Cancel", "Redrive"} {
		page.Press(action)
		require.Equal(t, "Select the messages first.", browser.Eval[string](page, "document.activeElement.validationMessage"))
	}
	require.Equal(t, 3, r.Count("redacted_at IS NOT NULL"))
	require.Equal(t, 2, r.Count("type = 'gift' AND status = 'pending' AND redacted_at IS NULL"))
}

func TestTheBrowsersBackReturnsToASearch(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "email", Recipient: "ana@example.com"})
	page := chromium.Open(t)
	searchFor(page, serve(t, r.DB, revealing), "ana@example.com")
	page.Settle()
	page.Click("Cancel")
	page.Back("#search[data-done]")
	page.Settle()
	require.Equal(t, "1 message matches.", page.Text(".total"))
	require.Equal(t, "ana@example.com", page.Value("ID, key"))
	page.Back("#search:not([data-done])")
	require.Nil(t, browser.Eval[any](page, "history.state"), "the page before the search")
}

func TestAPurgeKeepsWhatNobodyHasHandled(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	withAndWithoutScripts(t, func(page *browser.Page) {
		r := rig.New(page)
		r.Enqueue(60, rig.Mail("welcome"))
		deliver(r, "email", nil)
		r.Enqueue(6, rig.Mail("invoice"))
		deliver(r, "email", policy.Failure{Category: policy.CategoryTemplate})
		r.Exec(`UPDATE outbox SET created_at = created_at - interval '40 days',
			sent_at = sent_at - interval '40 days', dead_at = dead_at - interval '40 days'`)
		page.Visit(serve(page, r.DB, revealing) + "messages")
		page.Click("Purge all")
		require.Regexp(page, `Sent\s+60\s*$`, page.Text("#statuses"))
		require.Contains(page, page.Text("#kept"), "6 rejected")
		page.Click("Include them")
		require.Regexp(page, `Sent\s+60\s+Rejected\s+6`, page.Text("#statuses"))
		page.Click("Keep them")
		confirm(page, "Purge")
		require.Equal(page, 6, r.Count("true"))
	})
}

func TestABarOfTheChartIsNoAgeForAPurge(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(3, rig.Mail("invoice"))
	deliver(r, "email", policy.Failure{Category: policy.CategoryTemplate})
	r.Exec("UPDATE outbox SET created_at = now() - interval '4 minutes', dead_at = now() - interval '4 minutes'")
	page := chromium.Open(t)
	page.Visit(serve(t, r.DB, revealing) + "failures?last=hour")
	page.Settle()
	const tabStops = `[...document.querySelectorAll(".plot a")].filter((a) => a.tabIndex >= 0).length`
	require.Equal(t, 1, browser.Eval[int](page, tabStops))
	browser.Eval[any](page, `document.querySelector(".plot li:has(.affected)").previousElementSibling.firstChild.focus()`)
	page.Keys(kb.ArrowRight)
	page.Enter()
	page.Settle()
	page.ClickIn("template", "3")
	page.Click("Purge all")
	require.Contains(t, page.Text("main"), "No message that could be purged finished over 30 d ago")
	lookAt(page, "purge-nothing")
	page.Click("Any age")
	confirm(page, "Purge")
	require.Zero(t, r.Count("true"))
}

func TestCorrectingAnAddress(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	withAndWithoutScripts(t, func(page *browser.Page) {
		r := rig.New(page)
		mistyped := outbox.Message{Topic: "email", Type: "invoice", Recipient: "bob@gmial.com"}
		for _, result := range []error{policy.Failure{Category: policy.CategoryNumber, Code: "550"}, nil} {
			r.Enqueue(1, mistyped)
			deliver(r, "email", result)
		}
		mistyped.Delay = time.Hour
		r.Enqueue(1, mistyped)
		home := serve(page, r.DB, revealing)
		for id, next := range map[string]string{"1": "1", "2": "4", "3": "3"} {
			page.Visit(home + "messages/" + id)
			page.Press("Correct the recipient")
			page.Fill("New recipient", "bob@gmail.com ")
			page.Click("Correct and send")
			require.Equal(page, home+"messages/"+next, page.URL())
		}
		deliver(r, "email", nil)
		require.Equal(page, 2, r.Count("id IN (1, 4) AND recipient = 'bob@gmail.com' AND status = 'sent'"))
		require.Equal(page, 1, r.Count("id = 3 AND recipient = 'bob@gmail.com' AND due_at > now() + interval '50 minutes'"))
	})
}

func TestADoubleClickOnACorrectionSendsOneMessage(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "email", Type: "invoice", Recipient: "bob@gmial.com"})
	deliver(r, "email", nil)
	home, page := serve(t, r.DB, revealing), chromium.Open(t)
	page.Visit(home + "messages/1")
	page.Press("Correct the recipient")
	page.Fill("New recipient", "bob.gmail.com")
	page.Refused(http.StatusBadRequest, func() { page.Click("Correct and send") })
	require.Equal(t, "bob.gmail.com", page.Value("New recipient"))
	lookAt(page, "correct-refused")

	page.Fill("New recipient", "bob@gmail.com")
	browser.Eval[any](page, `{
		const form = document.querySelector("#correct form");
		void fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)), keepalive: true });
	}`)
	page.Click("Correct and send")
	require.Equal(t, home+"messages/2", page.URL())
	require.Equal(t, 1, r.Count("recipient = 'bob@gmail.com'"))
}

func TestThePagesThatExplainAnActionFitEveryScreen(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(20, rig.Mail("welcome"))
	deliver(r, "email", nil)
	r.Enqueue(15, rig.Mail("code"))
	r.Exec(`UPDATE outbox SET status = 'failed', dead_at = now(), last_error_category = 'network',
		expires_at = CASE WHEN id > 32 THEN now() END WHERE type = 'code'`)
	home, page := serve(t, r.DB, revealing), chromium.Open(t)
	page.Visit(home)
	require.Contains(t, page.Text(".attention"), "email: 15 messages failed for good")
	lookAt(page, "overview-deaths")
	page.Visit(home + "purge?tab=0")
	lookAt(page, "purge-by-status")
	page.Visit(home + "pause?topic=email&tenant=acme&type=code")
	page.Refused(http.StatusBadRequest, func() { page.Click("Pause delivery") })
	lookAt(page, "pause-refused")
	page.Fill("Tenant", " ")
	page.Click("Pause delivery")
	page.Visit(home + "redrive?topic=email")
	require.Contains(t, page.Text("#expired"), "3 messages that have expired")
	lookAt(page, "redrive-expired")
	confirm(page, "Redrive")
	require.Contains(t, page.Text("main"), "The type code in topic email is paused")
	lookAt(page, "redrive-result")
}
