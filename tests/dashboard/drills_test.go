package dashboard

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// past is a table of 300,000 messages of two months: most were sent, some failed for 30 causes.
const past = `
INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts, max_attempts, due_at,
	last_error_category, last_error_code, sent_at, dead_at, created_at, updated_at)
SELECT 'tenant ' || i % 400, (ARRAY['email', 'orders', 'sms'])[1 + i % 3], 'type ' || i % 7, 'user' || i % 50000 || '@example.com',
	'{}', gen_random_uuid(), CASE WHEN dead THEN 'rejected' ELSE 'sent' END, 1, 12, at,
	CASE WHEN dead THEN 'template' END, CASE WHEN dead THEN 'cause ' || i / 100 % 30 END,
	CASE WHEN NOT dead THEN at END, CASE WHEN dead THEN at END, at, at
FROM (SELECT i, i % 100 = 0 AS dead, now() - (300001 - i) * interval '1 hour' / 210 AS at
	FROM generate_series(1, 300000) AS i) AS x`

// TestDrills has an operator repair a shop with 300,000 messages through the pages alone, as on a bad
// night.
func TestDrills(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Exec(past)
	r.Exec("VACUUM ANALYZE outbox")
	home := serve(t, r.DB, dashboard.Options{
		Actor:  func(*http.Request) string { return "ana" },
		Reveal: func(*http.Request, outbox.Record) bool { return true },
	})
	page := chromium.Open(t)
	for _, drill := range []struct {
		name string
		run  func(r *rig.Rig, page *browser.Page, home string)
	}{
		{"a provider refuses everything", drillOutage}, {"a customer got no mail", drillCustomer},
		{"a template is broken", drillTemplate}, {"a tenant floods a topic", drillFlood},
		{"the disk fills", drillDisk}, {"a person wants to be forgotten", drillPerson},
		{"a person has 120 messages, one in flight", drillPersonInFlight},
		{"the only processor is dead", drillDeadProcessor},
	} {
		t.Log(drill.name)
		drill.run(r, page, home)
	}
}

// deliver delivers what is due, with the result of a provider.
func deliver(r *rig.Rig, topic string, result error) {
	r.Helper()
	transport := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", result })
	r.Processor(r.DB, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{topic: transport}}).
		ProcessAll(r.Context())
}

func drillOutage(r *rig.Rig, page *browser.Page, home string) {
	r.Enqueue(40, outbox.Message{Topic: "sms", Type: "code"})
	deliver(r, "sms", policy.Failure{Category: policy.CategoryNetwork, Code: "503"})
	r.Exec("UPDATE outbox SET failing_since = now() - interval '7 minutes' WHERE status = 'pending'")

	r.Await("the outage on the first page", func() bool { // all viewers share an answer for a moment
		page.Visit(home)
		return strings.Contains(page.Text(".hero"), "7 min")
	})
	require.Contains(page, page.Text(".attention li"), "sms is failing: 40 messages are waiting, the oldest since")
	require.Contains(page, page.Text(".attention li"), "network / 503")
	page.Click("sms")
	page.ClickIn("network / 503", "Retry now")
	require.Contains(page, page.Text("h1"), "Retry 40 messages now")
	confirm(page, "Retry now")
	require.Contains(page, page.Text("main"), "40 of 40 messages")
	deliver(r, "sms", nil)
	require.Equal(page, 40, r.Count("type = 'code' AND status = 'sent'"))
}

func drillCustomer(r *rig.Rig, page *browser.Page, home string) {
	r.Enqueue(1, outbox.Message{Topic: "email", Type: "invoice", Recipient: "customer4711@example.com"})
	deliver(r, "email", nil)
	page.Visit(home + "messages")
	page.Fill("ID, key", "customer4711@example.com")
	page.Click("Search")
	require.NotContains(page, page.URL(), "4711", "browsers and proxies keep addresses")
	page = page.OpenIn("invoice", "email")
	defer page.Close()
	require.Contains(page, page.Text("main"), "Accepted by the provider")
	page.Click("Send again")
	require.Contains(page, page.Text("main"), "the recipient may get the message twice")
	confirm(page, "Send again")
	page.Click("Show the messages")
	require.Contains(page, page.Text("main"), "Sent again as")
	deliver(r, "email", nil)
	require.Equal(page, 2, r.Count("recipient = 'customer4711@example.com' AND status = 'sent'"))
}

func drillTemplate(r *rig.Rig, page *browser.Page, home string) {
	r.Enqueue(25, outbox.Message{Topic: "email", Type: "newsletter"})
	deliver(r, "email", policy.Failure{Category: policy.CategoryTemplate, Code: "missing_variable"})
	page.Visit(home + "failures")
	rows := browser.Eval[int](page, `document.querySelectorAll("tbody tr").length`)
	require.Greater(page, rows, 30, "all causes, also the old ones")
	page.ClickIn("missing_variable", "Example")
	page.Click("Pause this type")
	page.Click("Pause delivery")
	r.Enqueue(1, outbox.Message{Topic: "email", Type: "newsletter"})
	r.Enqueue(1, outbox.Message{Topic: "email", Type: "password_reset"})
	deliver(r, "email", nil)
	require.Equal(page, 1, r.Count("type = 'password_reset' AND status = 'sent'"))
	require.Zero(page, r.Count("type = 'newsletter' AND status = 'sent'"))

	page.ClickIn("newsletter", "Resume") // the template is repaired
	page.Click("Resume delivery")
	page.Visit(home + "failures")
	page.ClickIn("missing_variable", "Redrive")
	confirm(page, "Redrive")
	deliver(r, "email", nil)
	require.Equal(page, 26, r.Count("type = 'newsletter' AND status = 'sent'"))
}

func drillFlood(r *rig.Rig, page *browser.Page, home string) {
	r.Enqueue(30_000, outbox.Message{Topic: "orders", TenantID: "flood"})
	page.Visit(home + "topic?topic=orders")
	require.Contains(page, page.Text("tbody tr"), "flood")
	page.ClickIn("flood", "Pause")
	page.Click("Pause delivery")
	lanes, err := outbox.Lanes(r.DB)
	require.NoError(page, err)
	require.Equal(page, outbox.Lane{Topic: "orders", TenantID: "flood"}, lanes[0].Lane)
	page.Visit(home + "cancel?topic=orders&tenant=flood")
	page.Fill("Type 30000", "30000")
	page.Click("Cancel")
	rig.AwaitZero(r, "the cancellation", func() int { return 30_000 - r.Count("status = 'cancelled'") })
}

func drillDisk(r *rig.Rig, page *browser.Page, home string) {
	cutoff := time.Now().Add(-30*24*time.Hour - time.Minute)
	old := r.Count("coalesce(sent_at, dead_at) < now() - interval '30 days'")
	require.Greater(page, old, 100_000)
	const unhandled = "status IN ('failed', 'rejected')"
	dead := r.Count(unhandled)
	page.Visit(home)
	require.Contains(page, page.Text(".attention"), "Over 10,000 messages finished more than 30 days ago")
	page.Click("purge")
	counted := strings.Fields(browser.Eval[string](page, `document.querySelector("[name=count]").value`))[0]
	n, err := strconv.Atoi(counted)
	require.NoError(page, err)
	require.InDelta(page, old, n, float64(old), "a count that takes long stops")
	page.Fill("Type "+counted, counted)
	page.Click("Purge")
	rig.AwaitZero(r, "the purge", func() int {
		rig.Pass(200 * time.Millisecond) // each count reads the table, and competes with the purge
		return r.Count("coalesce(sent_at, dead_at) < ? AND NOT "+unhandled, cutoff)
	})
	require.Equal(page, dead, r.Count(unhandled), "the user did not choose these")
	require.Greater(page, r.Count("true"), 100_000, "younger ones stay")
}

func drillPerson(r *rig.Rig, page *browser.Page, home string) {
	const person = "recipient = 'user49999@example.com'"
	left := r.Count(person)
	require.Positive(page, left)
	page.Visit(home + "search")
	page.Fill("ID, key", "user49999@example.com")
	page.Click("Search")
	page.Click("Delete content")
	require.Contains(page, page.Text("h1"), "Delete the content of "+strconv.Itoa(left))
	confirm(page, "Delete content")
	require.Contains(page, page.Text("main"), "been redacted")
	require.Zero(page, r.Count(person))
	require.Equal(page, left, r.Count("redacted_at IS NOT NULL"))
}

func drillPersonInFlight(r *rig.Rig, page *browser.Page, home string) {
	const person = "recipient = 'ana@example.org'"
	r.Enqueue(120, outbox.Message{Topic: "letters", Recipient: "ana@example.org"})
	r.Exec("UPDATE outbox SET status = 'processing' WHERE id = (SELECT max(id) FROM outbox)")
	page.Visit(home + "search")
	page.Fill("ID, key", "ana@example.org")
	page.Click("Search")
	page.Click("Delete content")
	require.Contains(page, page.Text("h1"), "Delete the content of 119 messages")
	require.Contains(page, page.Text("main"), "1 more is in flight")
	page.Screenshot("redact-in-flight")
	page.Click("Delete content")
	page.Await(`document.querySelector("main").innerText.includes("Incomplete")`)
	require.Contains(page, page.Text("main"), "119 of 120 messages")
	require.Equal(page, 1, r.Count(person))
}

func drillDeadProcessor(r *rig.Rig, page *browser.Page, home string) {
	deliver(r, "push", nil)
	r.Enqueue(5, outbox.Message{Topic: "push"})
	r.Exec(`UPDATE outbox_workers SET owner = 'web-7', mode = 'running', seen_at = now() - interval '9 minutes',
		alive_until = now() - interval '8 minutes' WHERE topics = '["push"]'`)
	r.Exec(`UPDATE outbox SET status = 'processing', lease_owner = 'web-7', leased_until = now() + interval '1 hour',
		created_at = now() - interval '9 minutes',
		due_at = now() - interval '9 minutes', updated_at = now() - interval '9 minutes' WHERE topic = 'push'`)
	page.Visit(home)
	page.Click("Workers")
	lookAt(page, "workers-dead")
	page.ClickIn("web-7", "Release")
	require.Zero(page, r.Count("topic = 'push' AND leased_until > now()"))
	page.Visit(home)
	require.Contains(page, page.Text(".attention"), "No processor has served push since")
	page.Screenshot("overview-unserved")
}

// hang starts an attempt on the only due message of a topic. finish ends it with a result, and waits
// until that has been recorded.
func hang(r *rig.Rig, topic string) (finish func(result error)) {
	started, results, done := make(chan struct{}), make(chan error), make(chan struct{})
	transport := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		close(started)
		select {
		case err := <-results:
			return "", err
		case <-r.Context().Done():
			return "", r.Context().Err()
		}
	})
	p := r.Processor(r.DB, outbox.ProcessorConfig{
		Lease:  10 * time.Minute,
		Topics: map[string]outbox.TopicConfig{topic: {Transport: transport, Timeout: 5 * time.Minute}},
	})
	go func() {
		defer close(done)
		p.ProcessAll(r.Context())
	}()
	r.Cleanup(func() { <-done })
	<-started
	return func(result error) {
		results <- result
		<-done
	}
}
