package dashboard

import (
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestACorrectionInAnotherTabErasesNobodyElse(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	const ana, anna = "ana@example.com", "anna@example.com"
	r := rig.New(t)
	r.Enqueue(2, outbox.Message{Topic: "email", Recipient: anna})
	r.Enqueue(3, outbox.Message{Topic: "email", Recipient: ana})
	deliver(r, "email", policy.Failure{Category: policy.CategoryNumber})
	home, page, other := serve(t, r.DB, revealing), chromium.Open(t), chromium.Open(t)
	refusedAfterCorrecting := func(id, button string) {
		other.Visit(home + "messages/" + id)
		correctTo(other, anna)
		page.Refused(http.StatusConflict, func() { page.Click(button) })
		require.Contains(t, page.Text("main"), "has been corrected in the meantime. Search again.")
		require.NotContains(t, page.URL(), "example")
		require.Equal(t, 5, r.Count("redacted_at IS NULL"))
		searchFor(page, home, ana)
		page.Settle()
	}
	searchFor(page, home, ana)
	page.Settle()
	refusedAfterCorrecting("5", "Purge") // after the search
	page.Click("Delete content")
	refusedAfterCorrecting("4", "Delete content") // after the confirmation
	page.Click("Delete content")
	confirm(page, "Delete content")
	require.Zero(t, r.Count("recipient = ?", ana))
	require.Equal(t, 4, r.Count("recipient = ?", anna))
}

// Nina's scheduled message was meant for Nena, and a colleague corrects it in another tab.
func TestACorrectionInAnotherTabKeepsItsMessage(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	const nina, nena = "nina@example.com", "nena@example.com"
	ticked := func(page *browser.Page, home string) {
		searchFor(page, home, nina)
		page.Settle()
		page.Tick("Select record 1")
		page.Tick("Select record 2")
	}
	revealed := func(page *browser.Page, home string) {
		page.Visit(home + "messages/2")
		page.Click("Show private data")
	}
	for name, c := range map[string]struct {
		open   func(page *browser.Page, home string)
		button string
	}{
		"delete the ticked ones": {ticked, "Delete content"},
		"cancel the ticked ones": {ticked, "Cancel"},
		"purge the ticked ones":  {ticked, "Purge"},
		"its own Delete content": {revealed, "Delete content"},
		"its own Cancel":         {revealed, "Cancel"},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(1, outbox.Message{Topic: "email", Recipient: nina})
			deliver(r, "email", nil)
			r.Enqueue(1, outbox.Message{Topic: "email", Recipient: nina, Delay: time.Hour})
			home, page, other := serve(t, r.DB, revealing), chromium.Open(t), chromium.Open(t)
			c.open(page, home)
			other.Visit(home + "messages/2")
			correctTo(other, nena)

			page.Refused(http.StatusConflict, func() { page.Click(c.button) })
			require.Contains(t, page.Text("main"), "has been corrected in the meantime")
			require.Equal(t, 1, r.Count("recipient = ? AND status = 'pending'", nena))
		})
	}
}

// The page hides the recipient, so it looks much the same after the refresh.
func TestARefreshOfAMessageHidesNoCorrection(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	const ida, ada = "ida@example.com", "ada@example.com"
	for button, done := range map[string]string{
		"Delete content": "redacted_at IS NOT NULL", "Cancel": "status = 'cancelled'",
	} {
		t.Run(button, func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(1, outbox.Message{Topic: "email", Recipient: ida, Delay: time.Hour})
			url := serve(t, r.DB, revealing) + "messages/1"
			page, other := chromium.Open(t), chromium.Open(t)
			for _, corrected := range []string{"eda@example.com", ada} { // the second page knows of the first
				page.Visit(url)
				other.Visit(url)
				correctTo(other, corrected)
				refresh(page)
				refresh(page)
				require.Contains(t, page.Text("#record"), "A correction changed")

				page.Refused(http.StatusConflict, func() { page.Click(button) })
				require.Contains(t, page.Text("main"), "has been corrected in the meantime")
				require.Equal(t, 1, r.Count("recipient = ? AND status = 'pending'", corrected))
			}

			page.Visit(url)
			refresh(page)
			page.Click(button)
			confirm(page, button)
			r.Await("the action", func() bool { return r.Count(done) == 1 })
		})
	}
}

func TestARefreshOfAListCountsAsANewPage(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Topic: "email", Recipient: "ida@example.com", Delay: time.Hour})
	home, page, other := serve(t, r.DB, revealing), chromium.Open(t), chromium.Open(t)
	page.Visit(home + "messages")
	other.Visit(home + "messages/1")
	correctTo(other, "ada@example.com")
	refresh(page)
	page.Tick("Select record 1")
	page.Click("Cancel…")
	confirm(page, "Cancel 1 message")
	r.Await("the cancellation", func() bool { return r.Count("status = 'cancelled'") == 1 })
}
