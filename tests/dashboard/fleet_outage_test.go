package dashboard

import (
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestACancellationIsIncompleteIfAServerHasStopped(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	rig.Needs(t, "postgres")
	own, err := pgtest.Start(pgtest.Options{Durable: true})
	require.NoError(t, err)
	t.Cleanup(own.Stop)
	west := rig.NewOn(t, own, outbox.Plugin{})
	cancelDuringOutage(t, west, west.DB, own.Crash, func() { require.NoError(t, own.Restart()) })
}

func TestACancellationIsIncompleteIfAServerIsFrozen(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	west := rig.New(t)
	link, err := proxy.New(west.Addr())
	require.NoError(t, err)
	t.Cleanup(link.Close)
	cancelDuringOutage(t, west, west.Open(rig.Through(link.Addr())), func() { link.SwallowReplies(true) }, func() {
		link.SwallowReplies(false)
		link.Cut()
	})
}

// cancelDuringOutage cancels 1,300 messages in a fleet, which reaches west through db. The outage
// of west begins between the confirmation page and its submission.
func cancelDuringOutage(t *testing.T, west *rig.Rig, db *gorm.DB, begin, end func()) {
	east := rig.New(t)
	east.Enqueue(600, rig.Mail("sale"))
	west.Enqueue(700, rig.Mail("sale"))
	fleet, err := dashboard.NewFleet(map[string]*gorm.DB{"east": east.DB, "west": db}, dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
		Timeout:   20 * time.Second, // a frozen server takes all of it
	})
	require.NoError(t, err)
	home, page := publish(t, fleet, fleet.Run), chromium.Open(t)
	page.Visit(home + "cancel?topic=email")
	page.Fill("Type 1300", "1300")
	begin()
	page.Refused(http.StatusServiceUnavailable, func() { page.Click("Cancel 1,300 messages") })
	require.Equal(t, "The change is incomplete", page.Text("h1"))
	require.Contains(t, page.Text("#missing"), "west is not included")
	require.Contains(t, page.Text(".lead"), "It has finished or is under way in east.")
	east.Await("the cancellation in east", func() bool { return east.Count("status = 'cancelled'") == 600 })

	end()
	west.Await("the offer to cancel the rest", func() bool {
		page.Visit(home + "cancel?topic=email")
		return page.Text("h1") == "Cancel 700 messages"
	})
}
