package dashboard

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

var reminder = outbox.Message{Topic: "email", Type: "reminder", Recipient: "ana@example.com"}

func timeline(page *browser.Page) []string {
	return browser.Eval[[]string](page, `[...document.querySelectorAll(".timeline p:first-child")].map((p) => p.innerText)`)
}

func TestCancellingAMessageWhoseAttemptHangs(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	for name, c := range map[string]struct {
		result      error
		status, end string
	}{
		"fails":    {policy.Failure{Category: policy.CategoryNetwork, Code: "503"}, "Cancelled", "Attempt 1 failed"},
		"succeeds": {nil, "Sent", "Accepted by the provider"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.Enqueue(1, reminder)
			finish := hang(r, "email")
			home, page := serve(t, r.DB, revealing), chromium.Open(t)
			page.Visit(home + "messages/1")
			page.Click("Cancel…")
			confirm(page, "Cancel 1 message")
			require.Equal(t, "Finished", page.Text("#operation .badge"))
			require.Equal(t, "The message has been cancelled. An attempt that was under way may still arrive, but is not retried.",
				page.Text("#operation .lead"))
			lookAt(page, "cancel-under-way")
			page.Click("Show the messages")
			require.NotContains(t, page.Text(".why"), "Cancel…")
			lookAt(page, "cancelled-in-flight")
			page.Visit(home + "messages")
			require.Regexp(t, `In flight\s+cancelled`, page.Text(".records"))

			finish(c.result)
			page.Visit(home + "messages/1")
			require.Equal(t, c.status, page.Text(".why .badge"))
			require.Equal(t, []string{"Enqueued", "Cancelled", c.end}, timeline(page))
			record, err := outbox.Get(r.DB, 1, outbox.GetOptions{})
			require.NoError(t, err)
			for _, selector := range []string{".why time:last-of-type", ".timeline li:nth-child(2) time"} {
				shown := browser.Eval[string](page, `document.querySelector("`+selector+`").dateTime`)
				require.Equal(t, record.CancelledAt.UTC().Format(time.RFC3339), shown, selector)
			}
			lookAt(page, "cancelled-attempt-"+name)
		})
	}
}

func TestCancelIsOfferedForDeadMessagesAndThoseInFlight(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	withAndWithoutScripts(t, func(page *browser.Page) {
		r := rig.New(page)
		r.Enqueue(3, reminder)
		deliver(r, "email", policy.Failure{Category: policy.CategoryNumber, Code: "550"})
		r.Exec("UPDATE outbox SET status = 'failed' WHERE id = 2")
		r.Enqueue(1, reminder)
		finish := hang(r, "email")
		r.Enqueue(1, outbox.Message{Topic: "sms"})
		home := serve(page, r.DB, revealing)
		for _, c := range []struct{ status, id string }{{"rejected", "1"}, {"failed", "2"}, {"processing", "4"}} {
			page.Visit(home + "messages?status=" + c.status)
			require.NotContains(page, page.Text("main"), "Cancel all")
			page.Tick("Select record " + c.id)
			page.Screenshot("cancel-tab-" + c.status)
			if c.status == "processing" { // it dies after it was ticked
				finish(policy.Failure{Category: policy.CategoryNumber})
			}
			page.Click("Cancel…")
			confirm(page, "Cancel 1 message")
			require.Equal(page, 1, r.Count("status = 'cancelled' AND id = "+c.id))
		}
		page.Visit(home + "messages/3")
		page.Click("Cancel…")
		confirm(page, "Cancel 1 message")
		require.Equal(page, 4, r.Count("status = 'cancelled'"))
	})
}

func TestAnErasedReminderSaysWhyItIsNotSent(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r, m := rig.New(t), reminder
	m.IdempotencyKey, m.Delay = "reminder:17", time.Hour
	r.Enqueue(1, m)
	home, page := serve(t, r.DB, revealing), chromium.Open(t)
	page.Visit(home + "messages/1")
	page.Click("Delete content")
	confirm(page, "Delete content")
	page.Visit(home + "messages/1")
	require.Regexp(t, `^Erased\s+Record 1 of topic email was erased at [^.]*; its content was deleted, so it will not be sent\.\s*$`, page.Text(".why"))
	require.Equal(t, []string{"Enqueued", "Content deleted"}, timeline(page))
	lookAt(page, "erased")
}
