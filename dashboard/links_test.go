package dashboard

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// backdate moves all records into the past.
func backdate(t *testing.T, db *gorm.DB, d time.Duration) {
	t.Helper()
	for _, column := range []string{"created_at", "due_at", "sent_at", "dead_at"} {
		require.NoError(t, db.Exec("UPDATE outbox SET "+column+
			" = strftime('%Y-%m-%d %H:%M:%f+00:00', "+column+", ? || ' seconds')", -d.Seconds()).Error)
	}
}

// linkTo returns the target of the link with a text, as a path.
func linkTo(t *testing.T, h http.Handler, path, text string) string {
	t.Helper()
	for n := range get(t, h, path).Descendants() {
		if n.Data == "a" && pageText(n) == text {
			return strings.TrimPrefix(attribute(n, "href"), ".")
		}
	}
	require.FailNow(t, "no such link", "%s: %s", path, text)
	return ""
}

func TestReportCountsLinkToWhatTheyCount(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		for _, c := range []struct{ report, path, link string }{
			{"failed", "/", "6 reported as failed in the last hour"},
			{"failed", "/", "reported as failed"},
			{"failed", "/topic?topic=sms", "6 reported as failed in the last hour"},
			{"bounced", "/", "6 bounced in the last hour"},
		} {
			h, db := open(t, Options{})
			enqueue(t, db, 2, outbox.Message{Topic: "sms"})
			deliver(t, db, "sms", "web-1", nil)
			enqueue(t, db, 1, outbox.Message{Topic: "sms"}) // sent in the last hour, but not counted
			backdate(t, db, 2*time.Hour)
			enqueue(t, db, 6, outbox.Message{Topic: "sms"})
			deliver(t, db, "sms", "web-1", nil)
			backdate(t, db, time.Minute)
			require.NoError(t, db.Exec("UPDATE outbox SET report_status = ?, report_code = 'X131'", c.report).Error)

			list := linkTo(t, h, c.path, c.link)
			require.Len(t, getJSON(t, h, list)["records"], 6, c.link)
			page := get(t, h, list)
			require.Contains(t, pageText(page), "Send again")
			require.Equal(t, 6, strings.Count(pageText(page), "reported: X131"))
			form := filterQuery(hiddenFields(page))
			require.EqualValues(t, 6, getJSON(t, h, "/send-again?"+form.Encode())["count"], c.link)
		}
	})
}

func TestRecentLossesLinkToTheLastHour(t *testing.T) {
	h, db := open(t, Options{})
	for _, age := range []time.Duration{2 * time.Hour, time.Minute} {
		last := enqueue(t, db, 12, outbox.Message{Topic: "sms"})
		deliver(t, db, "sms", "web-1", policy.Failure{Category: policy.CategoryTemplate})
		require.NoError(t, db.Exec("UPDATE outbox SET status = 'expired' WHERE id = ?", last).Error)
		require.NoError(t, db.Exec("UPDATE outbox SET status = 'failed' WHERE id = ?", last-1).Error)
		backdate(t, db, age)
	}
	require.Len(t, getJSON(t, h, linkTo(t, h, "/", "expired"))["records"], 1)
	redrive := linkTo(t, h, linkTo(t, h, "/", "rejected"), "Redrive…")
	require.EqualValues(t, 10, getJSON(t, h, redrive)["count"])
}

// No filter selects only the due messages, and an action on the list would reach the others too.
func TestTheDueCountDoesNotLinkToScheduledMessages(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 3, outbox.Message{Topic: "sms"})
	enqueue(t, db, 2, outbox.Message{Topic: "sms", Delay: time.Hour})
	const path = "/topic?topic=sms"
	require.Contains(t, request(h, http.MethodGet, path, nil).Body.String(), "<dt>Due</dt><dd>3</dd>")
	require.Len(t, getJSON(t, h, linkTo(t, h, path, "Due and scheduled"))["records"], 5)
}

func TestThePagesSayThatTheHourlyFiguresMissReminders(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 6, outbox.Message{Topic: "sms", Delay: 2 * day})
	backdate(t, db, 3*day)
	deliver(t, db, "sms", "web-1", nil)
	require.NoError(t, db.Exec("UPDATE outbox SET report_status = 'failed'").Error)
	const note = "counted only for messages enqueued in the last hour"
	for _, path := range []string{"/", "/topic?topic=sms"} {
		shown := pageText(get(t, h, path))
		require.NotContains(t, shown, "reported as failed in the last hour")
		require.Contains(t, shown, "Not delivered")
		require.Contains(t, shown, note)
	}
	fleet, _, _ := openFleet(t, everything)
	require.Contains(t, pageText(get(t, fleet, "/")), note)
}

func TestAPurgeOfRecentMessagesLeadsBackToThem(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 2)
	purge := linkTo(t, h, "/messages?ended_from="+iso(time.Now().Add(-day)), "Purge all…")
	require.Len(t, getJSON(t, h, linkTo(t, h, purge, "Show the messages"))["records"], 2)
	require.Equal(t, "/messages?topic=email", linkTo(t, h, "/purge?topic=email", "Show the messages"))
}
