package dashboard

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestARowShowsTheReportAndOnlyFailedAttempts(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 5, outbox.Message{Topic: "email"})
	deliver(t, db, "email", "worker", nil)
	for id, report := range map[int]string{2: "delivered", 3: "bounced", 4: "complained"} {
		require.NoError(t, db.Exec("UPDATE outbox SET report_status = ? WHERE id = ?", report, id).Error)
	}
	require.NoError(t, db.Exec("UPDATE outbox SET attempts = 3 WHERE id = 5").Error)
	enqueue(t, db, 1, outbox.Message{Topic: "sms"})
	deliver(t, db, "sms", "worker", policy.Failure{Category: policy.CategoryNetwork})

	page := pageText(get(t, h, "/messages"))
	for _, row := range []string{
		"email 1 Sent", "email 2 Delivered", "email 3 Bounced", "email 4 Marked as spam",
		"email 5 Sent attempt 3 of 16", "sms 6 Pending network attempt 1 of 16",
	} {
		require.Contains(t, page, row)
	}
	require.Equal(t, 2, strings.Count(page, "of 16"))
}

func TestActionsFollowTheResultsWithTheIrreversibleOnesApart(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:77"})
		var order []string
		for n := range search(t, h, "77").Descendants() {
			if n.Data == "table" {
				order = append(order, "results")
			} else if attribute(n, "formaction") != "" {
				order = append(order, attribute(n.Parent, "class")+": "+pageText(n))
			}
		}
		require.Equal(t, []string{
			"results", "bar: Redrive…", "bar: Send again…",
			"bar final: Cancel…", "bar final: Delete content…", "bar final: Purge…",
		}, order)
	})
}

func TestARefreshCountsOnlyItsPage(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 70, outbox.Message{Topic: "email"})
		enqueue(t, db, 3, outbox.Message{Topic: "sms"})
		refreshed := func(path string) string {
			return request(h, http.MethodGet, path, nil, "Outbox-Refresh", "1").Body.String()
		}
		require.Contains(t, pageText(get(t, h, "/messages?topic=email")), "70 messages match.")
		require.Contains(t, refreshed("/messages?topic=email"), "At least 50 messages match.")
		require.Contains(t, refreshed("/messages?topic=sms"), ">3 messages match.")
	})
}
