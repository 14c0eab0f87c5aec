package dashboard

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestTheOverviewGivesNotAllFailingMessagesOneTimeAndCause(t *testing.T) {
	h, db := open(t, Options{})
	fail := func(n int, category string, age time.Duration) string {
		enqueue(t, db, n, outbox.Message{Topic: "sms"})
		require.NoError(t, db.Table("outbox").Where("attempts = 0").Updates(map[string]any{
			"attempts": 1, "last_error_category": category,
			"failing_since": time.Now().Add(-age).UTC(), "due_at": time.Now().Add(time.Hour).UTC(),
		}).Error)
		h.overview.expire()
		return pageText(get(t, h, "/"))
	}
	require.Regexp(t, `is failing: 1 message has waited since [^;]+; cause: timeout`,
		fail(1, "timeout", 3*time.Hour))
	require.Regexp(t,
		`is failing: 3 messages are waiting, the oldest since [^;]+; most common cause: network`,
		fail(2, "network", time.Minute))
	require.Contains(t, pageText(get(t, h, "/topic?topic=sms")), "most common cause: network")
}

func TestTheOverviewMentionsLastNightsOutage(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		night := time.Now().Add(-10 * time.Hour).Truncate(time.Hour)
		// attempts counts n minutes, so many apart, of which the first is some minutes into the night.
		attempts := func(topic string, first, n, apart, sent, failed int) {
			for i := range n {
				exec(t, db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, ?, ?, ?)",
					night.Unix()/60+int64(first+i*apart), topic, sent, failed)
			}
		}
		attempts("email", 0, 20, 1, 0, 1)
		attempts("email", 20, 1, 1, 5, 0)
		attempts("email", 60, 24, 5, 0, 1)
		attempts("email", 180, 1, 1, 5, 0)
		attempts("brief", 0, 15, 1, 0, 100)
		attempts("few", 0, 9, 5, 0, 1)
		attempts("one-full-mailbox", 0, 12, 30, 0, 1)
		attempts("some-succeed", 0, 30, 1, 1, 10)

		from, to := night.Add(time.Hour), night.Add(176*time.Minute)
		page := pageText(get(t, h, "/"))
		require.Contains(t, page, "email had an outage from "+utc(from)+" until "+utc(to)+", and 1 more")
		require.Equal(t, 1, strings.Count(page, "had an outage"))
		period := url.Values{"topic": {"email"}, "ended_from": {iso(from)}, "ended_to": {iso(to)}}
		require.Equal(t, "/failures?"+period.Encode(), linkTo(t, h, "/", "email had an outage"))

		exec(t, db, "DELETE FROM outbox_minutes")
		time.Sleep(4 * time.Minute)
		require.Contains(t, pageText(get(t, h, "/")), "had an outage", "the counts are not read again yet")
		time.Sleep(2 * time.Minute)
		require.NotContains(t, pageText(get(t, h, "/")), "had an outage")
	})
}
