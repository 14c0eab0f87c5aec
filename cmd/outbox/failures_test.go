package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailuresSumUpAPeriod(t *testing.T) {
	each(t, func(r *rig) {
		from := longAgo.Add(-time.Hour).Format(time.RFC3339)
		to := longAgo.Add(time.Hour).Format(time.RFC3339)
		night := []string{"failures", "--died-from", from, "--died-to", to}
		require.Contains(r, r.exits(exitOK, night...).stderr, "Unknown: No message was found.")

		ids := r.enqueue(mails(3)...)
		r.change(sent(), ids...)
		r.change(values{"due_at": longAgo, "created_at": longAgo}, ids...)
		require.Contains(r, r.exits(exitOK, night...).stderr, "All clear: 3 messages were sent")

		r.change(values{"report_status": "bounced"}, ids[0])
		require.Contains(r, r.exits(exitOK, night...).stderr, "Minor trouble: 1 of 3 messages failed or ran late.")
		r.change(values{"report_status": nil}, ids[0])

		r.change(values{"sent_at": longAgo.Add(10 * time.Hour)}, ids[:2]...)
		r.change(values{"created_at": longAgo.Add(-72 * time.Hour)}, ids[0])
		got := r.exits(exitOK, night...)
		require.Regexp(r, `^COUNT .*\n$`, got.stdout)
		require.Contains(r, got.stderr, "1 sent at once, 1 sent late or after a retry")
		require.Contains(r, got.stderr, "1 overdue, dead or undelivered in the period")
		require.Contains(r, got.stderr, "Trouble: In email, 2 of 3 messages ran late")
		require.Empty(r, r.exits(exitOK, append(night, "--json")...).stderr)

		for id, flags := range map[int64][]string{
			ids[0]: {"--enqueued-to", from, "--trouble-from", from, "--trouble-to", to},
			ids[1]: {"--enqueued-from", from, "--late"},
		} {
			listed := decode[[]values](r.T, r.ok(append([]string{"list", "--json"}, flags...)...))
			require.Len(r, listed, 1)
			require.EqualValues(r, id, listed[0]["id"])
		}
	})
}

func TestFailuresCountTheExpiredMessages(t *testing.T) {
	each(t, func(r *rig) {
		r.change(dead("expired", "network", "503"), r.enqueue(mails(3)...)...)
		require.Contains(r, r.exits(exitOK, "failures", "--topic", "email").stderr, "not listed because they have expired: 3")
		r.ok("failures", "--topic", "sms")
	})
}
