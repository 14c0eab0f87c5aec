package dashboard

import (
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// mailOutage stops the mail of an ordinaryDay for two hours. A few messages are attempted, and the
// others wait behind the breaker.
const mailOutage = `
UPDATE outbox SET sent_at = (SELECT created_at FROM outbox WHERE id = 1380) WHERE id BETWEEN 1201 AND 1370 AND status = 'sent';
UPDATE outbox SET attempts = 6, history = '[{"category": "network", "code": "421"}]' WHERE id BETWEEN 1210 AND 1370 AND id % 14 = 0`

// brokenWebhooks are those of four days. Four customers' endpoints fail in different ways, and their
// messages die after a day and a half. A fifth endpoint is gone.
const brokenWebhooks = `
INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts, max_attempts,
	created_at, updated_at, due_at, sent_at)
SELECT 'shop-' || i % 41, 'webhook', (ARRAY['order.paid', 'order.shipped'])[1 + i % 2], '', '{}', gen_random_uuid(), 'sent', 1, 16, at, at, at, at
FROM generate_series(1, 3936) AS i, LATERAL (SELECT now() - (3937 - i) * interval '1 hour' / 41 AS at) AS a ORDER BY i;
UPDATE outbox SET status = 'pending', sent_at = NULL, failing_since = created_at, due_at = now() + interval '1 hour', attempts = 8,
	last_error_category = category, last_error_code = code, updated_at = now(),
	history = jsonb_build_array(jsonb_build_object('category', category, 'code', code, 'at', created_at))
FROM (VALUES ('shop-1', 'network', '503'), ('shop-2', 'network', '500'), ('shop-3', 'timeout', ''), ('shop-4', 'network', 'dns'))
	AS broken (tenant, category, code) WHERE tenant_id = tenant;
UPDATE outbox SET status = 'failed', attempts = 16, failing_since = NULL, dead_at = created_at + interval '36 hours',
	due_at = created_at + interval '36 hours' WHERE status = 'pending' AND created_at < now() - interval '36 hours';
UPDATE outbox SET status = 'rejected', dead_at = sent_at, sent_at = NULL, last_error_category = 'rejected', last_error_code = 'gone'
WHERE tenant_id = 'shop-5' AND id % 4 = 0`

// attemptsOfRecords derives the counts by minute from the records.
const attemptsOfRecords = `
DELETE FROM outbox_minutes;
INSERT INTO outbox_minutes (minute, topic, sent, failed)
SELECT floor(extract(epoch FROM at) / 60), topic, sum(sent), sum(failed) FROM (
	SELECT sent_at AS at, topic, 1 AS sent, 0 AS failed FROM outbox WHERE status = 'sent'
	UNION ALL SELECT created_at, topic, 0, attempts - CAST(status = 'sent' AS integer) FROM outbox
	UNION ALL SELECT now() - interval '5 days', 'email', 1, 0
) AS attempts GROUP BY 1, 2`

// wordsBesideTheChart counts the visible words of a page, without the chart's axes and legend.
func wordsBesideTheChart(page *browser.Page) int {
	words := func(selector string) int { return len(strings.Fields(page.Text(selector))) }
	return words("body") - words(".plot") - words(".legend")
}

// inspectEveryLook checks a page in both color schemes, on a desktop and on a phone.
func inspectEveryLook(page *browser.Page, name string) {
	page.CheckAccessibility()
	for _, scheme := range []string{"dark", "light"} {
		page.ColorScheme(scheme)
		page.Resize(320, 640)
		page.CheckWidth()
		page.Screenshot("period-" + name + "-" + scheme + "-narrow")
		page.Resize(1280, 800)
		page.Screenshot("period-" + name + "-" + scheme)
	}
}

func TestADayIsOneChartAndOneTable(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	for _, c := range []struct {
		name, records, title, firstRow string
		rows, words                    int
	}{
		{"ordinary", ordinaryDay, "Minor trouble", "bounced / 5.1.1", 3, 175},
		{"outage", ordinaryDay + ";" + mailOutage, "Trouble", "Delayed without a failed attempt", 4, 175},
		{"webhooks", brokenWebhooks, "Trouble", "Redrive 24…", 5, 250},
	} {
		t.Run(c.name, func(t *testing.T) {
			db := rig.New(t).DB
			rig.Exec(t, db, c.records+";"+attemptsOfRecords)
			home := serve(t, db, dashboard.Options{Timeout: time.Minute})
			page := chromium.Open(t)
			page.Visit(home + "failures?last=day&long=1")
			inspectEveryLook(page, c.name)
			require.Equal(t, c.title, page.Text("#verdict h2"))
			require.Contains(t, page.Text(".fates tbody tr"), c.firstRow)
			require.Equal(t, c.rows, browser.Eval[int](page, `document.querySelectorAll(".fates tbody tr").length`))
			words := wordsBesideTheChart(page)
			t.Logf("%d words", words)
			require.Less(t, words, c.words)
			if c.name != "webhooks" {
				return
			}

			for _, fold := range []string{"Dead messages by type", "By time of enqueue", "Most affected tenants"} {
				page.Press(fold)
			}
			inspectSummary(page, c.name+"-unfolded")
			page.Visit(home + "failures?long=1&tenant=shop-1&ended_from=" + time.Now().UTC().AddDate(0, -3, 0).Format(time.RFC3339))
			inspectSummary(page, c.name+"-tenant")
		})
	}
}
