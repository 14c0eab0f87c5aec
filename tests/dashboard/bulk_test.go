package dashboard

import (
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// confirm clicks the button that starts an operation, and reloads the operation's page until it has
// finished. The dashboard itself waits only for a second.
func confirm(page *browser.Page, button string) {
	page.Helper()
	page.Click(button)
	rig.Await(page, "the end of the operation", func() bool {
		if page.Text("#operation .badge") != "Running" {
			return true
		}
		page.Visit(page.URL())
		return false
	})
}

// TestRedriveACause sends all messages again that failed for one reason, while messages change.
func TestRedriveACause(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	withAndWithoutScripts(t, func(page *browser.Page) {
		r := rig.New(page)
		openShop(page, r.DB, 1)
		page.Visit(serve(page, r.DB, dashboard.Options{}) + "failures")
		page.ClickIn("template / missing_variable", "Redrive")
		require.Contains(page, page.Text("h1"), "12 messages")
		require.Equal(page, 15, r.Count("topic = 'email' AND dead_at IS NOT NULL"), "the question changes nothing")

		// A colleague redrives one of them, and another one fails for the same reason.
		_, err := outbox.Redrive(r.DB, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{81}}})
		require.NoError(page, err)
		late := r.Enqueue(1, outbox.Message{Topic: "email", Type: "newsletter_december"})[0].ID
		r.Exec(`UPDATE outbox SET status = 'rejected', dead_at = clock_timestamp(), last_error_category = 'template',
			last_error_code = 'missing_variable' WHERE id = ?`, late)

		confirm(page, "Redrive")
		require.Contains(page, page.Text("main"), "11 of 12 messages")
		require.Equal(page, 12, r.Count("type = 'newsletter_december' AND status = 'pending'"))
		require.Equal(page, 1, r.Count("id = ? AND status = 'rejected'", late), "it was not in the number")

		transports := map[string]outbox.Transport{"email": outbox.TransportFunc(rig.Accept)}
		r.Processor(r.DB, outbox.ProcessorConfig{Transports: transports}).ProcessAll(page.Context())
		require.Equal(page, 12, r.Count("type = 'newsletter_december' AND status = 'sent'"))
	})
}

// TestStop redrives so many messages that their number has to be typed, and stops halfway.
func TestStop(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	const many = 5000
	r := rig.New(t)
	r.Enqueue(many, rig.Mail("welcome"))
	r.Exec("UPDATE outbox SET status = 'failed', dead_at = now(), last_error_category = 'network'")
	page := chromium.Open(t)
	page.Visit(serve(t, r.DB, dashboard.Options{}) + "failures")
	page.ClickIn("network", "Redrive")
	page.Fill("Rate", "83.334") // over a minute
	page.Fill("Type 5000", "5000")

	r.Exec(`CREATE FUNCTION wait() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END'`)
	r.Exec(`CREATE TRIGGER wait BEFORE UPDATE ON outbox FOR EACH ROW WHEN (OLD.id = 4000) EXECUTE FUNCTION wait()`)
	tx := rig.Begin(t, r.DB)
	rig.Exec(t, tx, "SELECT pg_advisory_xact_lock(1)") // the operation waits for it at record 4000
	page.Click("Redrive")
	require.Contains(t, page.Text("main"), "Running")
	r.Await("the first chunk", func() bool { return r.Count("dead_at IS NULL") > 0 })
	page.Click("Stop")
	require.NoError(t, tx.Rollback().Error) // the current chunk finishes
	r.Await("the page shows the stop", func() bool { return strings.Contains(page.Text("main"), "Stopped") })
	left := r.Count("dead_at IS NOT NULL")
	require.NotZero(t, left)
	require.Less(t, left, many)
}

// TestSelectedMessages changes only the messages that are ticked.
func TestSelectedMessages(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	withAndWithoutScripts(t, func(page *browser.Page) {
		r := rig.New(page)
		r.Enqueue(5, rig.Mail("welcome"))
		page.Visit(serve(page, r.DB, dashboard.Options{}) + "messages?topic=email")
		page.Tick("Select record 2")
		page.Tick("Select record 4")
		page.Click("Cancel…")
		require.Contains(page, page.Text("h1"), "2 messages")
		confirm(page, "Cancel")
		require.Equal(page, 2, r.Count("id IN (2, 4) AND status = 'cancelled'"))
		require.Equal(page, 3, r.Count("status = 'pending'"))

		page.Click("Show the messages")
		page.Click("Purge…")
		confirm(page, "Purge")
		require.Equal(page, 3, r.Count("true"))
	})
}
