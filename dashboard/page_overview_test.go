package dashboard

import (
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
