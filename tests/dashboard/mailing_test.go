package dashboard

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// TestStopAWrongMailing goes from the filtered list through pausing, cancelling and resuming, while
// a processor is sending.
func TestStopAWrongMailing(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	withAndWithoutScripts(t, func(page *browser.Page) {
		const mailing = 900
		r := rig.New(page)
		r.Enqueue(mailing, rig.Mail("sale"))
		slow := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
			rig.Pass(500 * time.Millisecond)
			return "", nil
		})
		defer r.Start(r.Processor(r.DB, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{"email": {Transport: slow, Concurrency: 1}},
		}))()
		sent := func() int { return r.Count("type = 'sale' AND status = 'sent'") }
		requireDelivery := func(kind string) {
			id := r.Enqueue(1, rig.Mail(kind))[0].ID
			r.Await("a new "+kind, func() bool { return r.Count("id = ? AND status = 'sent'", id) == 1 })
		}
		r.Await("the start of the mailing", func() bool { return sent() > 0 })

		page.Visit(serve(page, r.DB, dashboard.Options{}) + "messages?topic=email&type=sale")
		page.Screenshot("mailing-list")
		page.Click("Cancel all…")
		require.Contains(page, page.Text("main"), "Delivery continues")
		page.Screenshot("mailing-unpaused")
		page.Click("Pause first…")
		page.Screenshot("mailing-pause")
		page.Click("Pause delivery")
		require.Contains(page, page.Text("main"), "type sale in topic email is paused until it is resumed")
		require.NotContains(page, page.Text("main"), "Delivery continues")
		page.Screenshot("mailing-paused")
		requireDelivery("password_reset")
		r.Await("the last attempt", func() bool { return r.Count("status = 'processing'") == 0 })
		escaped := sent()

		require.Regexp(page, `^Cancel \d+ messages$`, page.Text("button.primary"))
		confirm(page, "Cancel")
		require.Contains(page, page.Text("main"), "you can resume delivery")
		page.Screenshot("mailing-cancelled")
		page.Click("Resume…")
		page.Click("Resume delivery")
		requireDelivery("sale")
		require.Equal(page, escaped+1, sent())
		require.Equal(page, mailing-escaped, r.Count("status = 'cancelled'"))
	})
}

func TestStoppingAMailingInAFleetFitsOnAPhone(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	long := strings.Repeat("x", 60)
	r := rig.New(t)
	r.Enqueue(2, rig.Mail(long))
	fleet, err := dashboard.NewFleet(map[string]*gorm.DB{"EU": r.DB}, dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
	})
	require.NoError(t, err)
	page := chromium.Open(t)
	page.Resize(320, 640)
	check := func(name, text string) {
		require.Contains(t, page.Text("main"), text)
		page.CheckWidth()
		page.CheckAccessibility()
		page.Screenshot("mailing-fleet-" + name)
	}
	page.Visit(publish(t, fleet, fleet.Run) + "messages?topic=email&type=" + long)
	page.Press("Live") // the check is slow, and a refresh would replace the link during the click
	check("list", "2 messages match")
	page.Click("Cancel in all databases…")
	page.Click("Pause first…")
	page.Fill("Type", "mistyped")
	page.Click("Pause delivery")
	check("mistyped", "Check its spelling")
	page.Click("Pause first…")
	page.Click("Pause delivery")
	check("paused", "is paused until it is resumed")
	page.Click("Cancel 2 messages")
	r.Await("the result", func() bool { return strings.Contains(page.Text("main"), "Finished") })
	check("cancelled", "you can resume delivery")
}
