package dashboard

import (
	"net/http"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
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
