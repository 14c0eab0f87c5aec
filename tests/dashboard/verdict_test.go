package dashboard

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// ordinaryDay is the mail of the last 24 hours, with 1 % bounces, 0.3 % unknown mailboxes and 0.2 %
// retries.
const ordinaryDay = `
INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts, max_attempts,
	created_at, updated_at, due_at, sent_at)
SELECT 'shop-' || i % 13, 'email', 'order_confirmation', '', '{}', gen_random_uuid(), 'sent', 1, 16, at, at, at, at
FROM generate_series(1, 2000) AS i, LATERAL (SELECT now() - (2000 - i) * interval '42 seconds' AS at) AS a ORDER BY i;
UPDATE outbox SET report_status = 'bounced', report_code = '5.1.1', report_at = sent_at WHERE id % 100 = 7;
UPDATE outbox SET status = 'rejected', dead_at = sent_at, sent_at = NULL, last_error_category = 'number',
	last_error_code = '550' WHERE id % 333 = 0;
UPDATE outbox SET attempts = 2, history = '[{"category": "network", "code": "421"}, {}]' WHERE id % 500 = 1;
INSERT INTO outbox_minutes (minute, topic, sent, failed)
SELECT floor(extract(epoch FROM now()) / 60) - m, 'email', 1994, 10 FROM (VALUES (60), (2000)) AS ago (m)`

// incident adds two hours of outage and some rejected password resets to the day.
const incident = `
UPDATE outbox SET sent_at = sent_at + interval '2 hours' WHERE id BETWEEN 1201 AND 1370 AND status = 'sent';
UPDATE outbox SET topic = 'reset', type = '' WHERE id BETWEEN 1401 AND 1500;
UPDATE outbox SET status = 'rejected', dead_at = sent_at, sent_at = NULL, last_error_category = 'template',
	last_error_code = '404' WHERE id BETWEEN 1411 AND 1430`

func TestFailuresIsReadAtAGlance(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	rig.Exec(t, db, ordinaryDay)
	home := serve(t, db, dashboard.Options{Timeout: time.Minute})
	page := chromium.Open(t)
	look := func(name, title string) {
		page.Settle()
		require.Equal(t, title, page.Text("#verdict h2"))
		inspectSummary(page, name)
	}
	page.Visit(home + "failures")
	page.Click("Last day")
	look("ordinary", "Minor trouble")
	words := wordsBesideTheChart(page)
	t.Logf("an ordinary day has %d words", words)
	require.Less(t, words, 175)
	page.Press("How this is counted")
	require.Contains(t, page.Text(".counting"), "more than five minutes after it was due")
	inspectSummary(page, "counting")

	rig.Exec(t, db, incident)
	page.Click("Last day")
	look("outage", "Trouble")
	require.Regexp(t, `(?s)In reset, 20 of 100 messages failed for good or expired.*In email, 169 of 1,900 messages ran late`, page.Text("#verdict"))

	page.Visit(home + "failures?last=day&tenant=Shop-1")
	look("unknown", "Unknown")
}
