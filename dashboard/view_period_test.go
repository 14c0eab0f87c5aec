package dashboard

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

var errUnavailable = policy.Failure{Category: policy.CategoryNetwork, Code: "503"}

func exec(t *testing.T, db *gorm.DB, statement string, args ...any) {
	t.Helper()
	require.NoError(t, db.Exec(statement, args...).Error)
}

// countSince makes the attempts known since a time.
func countSince(t *testing.T, db *gorm.DB, at time.Time) {
	exec(t, db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, 'other', 1, 0)", at.Unix()/60)
}

// recoverFromOutage makes messages of a tenant fail once, and sends them.
func recoverFromOutage(t *testing.T, db *gorm.DB, n int, tenant string) {
	enqueue(t, db, n, outbox.Message{Topic: "email", TenantID: tenant})
	deliver(t, db, "email", "w", errUnavailable)
	exec(t, db, "UPDATE outbox SET due_at = created_at WHERE status = 'pending'")
	deliver(t, db, "email", "w", nil)
}

// sendOne sends an email of a tenant at its first attempt.
func sendOne(t *testing.T, db *gorm.DB, tenant string) {
	enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: tenant})
	deliver(t, db, "email", "w", nil)
}

// around returns the parameters of Failures for the two hours around now.
func around() string {
	return "ended_from=" + iso(time.Now().Add(-time.Hour)) + "&ended_to=" + iso(time.Now().Add(time.Hour))
}

func withClass(page *html.Node, class string) (found []*html.Node) {
	for n := range page.Descendants() {
		if attribute(n, "class") == class {
			found = append(found, n)
		}
	}
	return found
}

func green(page *html.Node) bool { return len(withClass(page, "empty good")) > 0 }

func TestFailuresAcceptAPeriodWithoutAnEnd(t *testing.T) {
	h, _ := open(t, Options{})
	for _, end := range []string{"3000-01-01T00:00:00Z", "9999-12-31T23:59:59Z"} {
		get(t, h, "/failures?ended_to="+end)
		get(t, h, "/failures?ended_from=2000-01-01T00:00:00Z&ended_to="+end)
	}
}

func TestFailuresOfAPeriodAreGreenOnlyIfNothingFailed(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		path := "/failures?topic=email&" + around()
		page := get(t, h, path)
		require.False(t, green(page), "nothing is known")
		require.Contains(t, pageText(page), "There is no data on attempts.")
		countSince(t, db, time.Now().Add(-day))
		require.False(t, green(get(t, h, path)), "there is no message")
		sendOne(t, db, "acme")
		require.True(t, green(get(t, h, path)))

		enqueue(t, db, 2, outbox.Message{Topic: "email", TenantID: "acme"})
		deliver(t, db, "email", "w", errUnavailable)
		page = get(t, h, path)
		require.False(t, green(page), "during the outage")
		require.Contains(t, pageText(page), "2 attempts failed in this period")
		require.Contains(t, pageText(page), "Still waiting2")

		recoverFromOutage(t, db, 1, "acme")
		page = get(t, h, path)
		require.False(t, green(page), "after the outage")
		require.Contains(t, pageText(page), "Sent late or after a retry3")
		require.Contains(t, pageText(page), "network / 503")
		require.EqualValues(t, 3, getJSON(t, h, path)["period"].(map[string]any)["late"])
		get(t, h, strings.TrimSuffix(linkTo(t, h, path, "Show the chart"), "#period"))
	})
}

func TestAnOutageBehindABreakerShows(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		countSince(t, db, time.Now().Add(-day))
		enqueue(t, db, 4, outbox.Message{Topic: "email"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Delay: 29 * time.Minute})
		backdate(t, db, 30*time.Minute)
		path := "/failures?topic=email&" + around()
		require.False(t, green(get(t, h, path)), "while they wait")
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{BatchSize: 1, Topics: map[string]outbox.TopicConfig{
			"email": {Breaker: policy.Breaker{Failures: 1}, Transport: outboxtest.NewRecorder(outboxtest.Fail(errUnavailable))},
		}})
		require.NoError(t, err)
		// ProcessAll could send the next message before the failure has opened the breaker.
		require.Equal(t, outbox.Summary{Claimed: 1, Retried: 1}, p.ProcessOnce(t.Context()))
		require.Equal(t, outbox.Summary{Stopped: outbox.StoppedByHold}, p.ProcessAll(t.Context()))
		exec(t, db, "DELETE FROM outbox_lanes")
		exec(t, db, "UPDATE outbox SET due_at = created_at WHERE attempts > 0")
		deliver(t, db, "email", "w", nil)
		require.False(t, green(get(t, h, path)))
		page := get(t, h, "/topic?topic=email")
		require.Contains(t, pageText(page), "Sent at once1 Sent late or after a retry4")
		require.Contains(t, pageText(page), "Delayed without a failed attempt")
		require.Contains(t, pageText(page), "0 sent, 0 failed; 4 affected")
		require.Len(t, withClass(page, "affected"), 2, "a bar and the legend")
	})
}

func TestTheCountsOfAPeriodOpenExactlyTheirMessages(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		for _, age := range []time.Duration{2 * day, time.Minute} {
			last := enqueue(t, db, 1, outbox.Message{Topic: "email"})
			enqueue(t, db, 6, outbox.Message{Topic: "email"})
			deliver(t, db, "email", "w", nil)
			exec(t, db, "UPDATE outbox SET report_status = 'bounced' WHERE id >= ?", last+3)
			enqueue(t, db, 2, outbox.Message{Topic: "email"})
			deliver(t, db, "email", "w", policy.Failure{Category: policy.CategoryNumber})
			enqueue(t, db, 3, outbox.Message{Topic: "email", Delay: week})
			enqueue(t, db, 1, outbox.Message{Topic: "sms"})
			backdate(t, db, age)
		}
		links := func() map[string]int {
			found := map[string]int{}
			for n := range withClass(get(t, h, "/topic?topic=email&last=day"), "numbers")[1].Descendants() {
				if n.Data == "a" {
					listed := getJSON(t, h, attribute(n, "href")[1:])["records"].([]any)
					require.Equal(t, fmt.Sprint(len(listed)), pageText(n))
					found[pageText(n.Parent.PrevSibling)] = len(listed)
				}
			}
			return found
		}
		require.Equal(t, map[string]int{"Still waiting": 3, "Dead or expired": 2, "Bounced": 4}, links())
		enqueue(t, db, 1, outbox.Message{Topic: "email"})
		deliver(t, db, "email", "w", policy.Failure{Category: policy.CategorySuppressed})
		require.NotContains(t, links(), "Dead or expired", "the list has the suppressed message")
	})
}

func TestTheChartOfAPeriod(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		now := time.Now().UTC().Truncate(time.Hour)
		countSince(t, db, now.Add(-5*time.Hour))
		exec(t, db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, 'email', 30, 5)",
			now.Add(-3*time.Hour).Unix()/60+7)
		path := "/topic?topic=email&from=" + iso(now.Add(-day)) + "&to=" + iso(now)
		page := get(t, h, path)
		require.Len(t, withClass(page, "above unknown"), 19)
		require.Len(t, withClass(page, "above"), 5)
		require.Equal(t, "40 20 0 2", pageText(withClass(page, "scale")[0]))
		require.NotEmpty(t, withClass(page, "axis minute"))
		bar := withClass(page, "values")[21]
		require.Contains(t, pageText(bar), "30 sent, 5 failed")

		hour := getJSON(t, h, strings.TrimSuffix(attribute(bar.Parent, "href")[1:], "#period"))["period"].(map[string]any)
		require.Equal(t, iso(now.Add(-3*time.Hour)), hour["from"])
		require.Len(t, hour["buckets"], 30)
		require.EqualValues(t, 5, hour["buckets"].([]any)[3].(map[string]any)["failed"])

		for last, bars := range map[string]int{"hour": 30, "day": 24, "week": 42} {
			require.Len(t, withClass(get(t, h, "/topic?topic=email&last="+last), "values"), bars)
		}
		for _, query := range []string{"last=year", "from=x", "to=" + iso(now), "from=2020-01-01T00:00", "from=2999-01-01T00:00"} {
			w := request(h, http.MethodGet, "/topic?topic=email&"+query, nil)
			require.Equal(t, http.StatusBadRequest, w.Code, query)
			require.Contains(t, w.Body.String(), "Choose another period", query)
		}
	})
}

func TestTheWaitChartAppearsOnceItHasALine(t *testing.T) {
	h, _ := open(t, Options{})
	const caption = "Longest wait, last hour"
	require.NotContains(t, pageText(get(t, h, "/topic?topic=email")), caption)
	for ago := 6 * time.Minute; ago > 0; ago -= sampleInterval {
		h.overview.samples = append(h.overview.samples,
			sample{time.Now().Add(-ago), map[string]time.Duration{"email": time.Minute}})
	}
	require.Contains(t, pageText(get(t, h, "/topic?topic=email")), caption)
}

func TestAConfinedUserSeesOnlyTheirOwnPeriod(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Authorize: func(_ *http.Request, a Action) error {
			if a.TenantID != "acme" {
				return errors.New("not your tenant")
			}
			return nil
		}})
		recoverFromOutage(t, db, 7, "globex")
		path := "/failures?topic=email&tenant=acme&" + around()
		require.False(t, green(get(t, h, path)), "the messages of others are no evidence")
		sendOne(t, db, "acme")
		require.True(t, green(get(t, h, path)))
		recoverFromOutage(t, db, 2, "acme")
		exec(t, db, "UPDATE outbox SET created_at = '2020-01-01 00:00:00.000+00:00' WHERE id <= 9")
		page := get(t, h, path)
		require.Contains(t, pageText(page), "2 attempts failed in this period", "also of an older message")
		require.NotContains(t, pageText(page), "Show the chart")
		for _, accept := range []string{"text/html", "application/json"} {
			body := request(h, http.MethodGet, path, nil, "Accept", accept).Body.String()
			require.NotContains(t, body, "globex")
			require.NotContains(t, body, "counted_since")
		}
		for _, path := range []string{"/topic?topic=email&tenant=acme", "/failures?topic=email&" + around()} {
			require.Equal(t, http.StatusForbidden, request(h, http.MethodGet, path, nil).Code)
		}
	})
}

func TestAFleetShowsThePeriodOfEachDatabase(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		fleet, eu, other := openFleet(t, everything)
		for _, db := range []*gorm.DB{eu, other} {
			exec(t, db, "DELETE FROM outbox")
			exec(t, db, "DELETE FROM outbox_minutes")
			countSince(t, db, time.Now().Add(-day))
		}
		path := "/failures?topic=email&" + around()
		require.False(t, green(get(t, fleet, path)), "there is no message")
		sendOne(t, eu, "acme")
		require.True(t, green(get(t, fleet, path)), "a tenant may be in only one database")
		recoverFromOutage(t, other, 2, "acme")
		page := get(t, fleet, path)
		require.False(t, green(page))
		require.Contains(t, pageText(page), "No attempt failed in this period in EU")
		require.Contains(t, pageText(page), "2 attempts failed in this period in "+shard)
		require.NoError(t, other.Migrator().DropTable("outbox"))
		require.False(t, green(get(t, fleet, path)), "a database is missing")
		require.Contains(t, pageText(get(t, fleet, path)), "Unknown A database did not answer.")
	})
}

// breakEndpoint makes webhooks of tenants wait for a retry since some minutes.
func breakEndpoint(t *testing.T, db *gorm.DB, tenants map[string]int) {
	for tenant, n := range tenants {
		enqueue(t, db, n, outbox.Message{Topic: "webhook", TenantID: tenant})
	}
	deliver(t, db, "webhook", "w", errUnavailable)
	exec(t, db, "UPDATE outbox SET failing_since = ? WHERE failing_since IS NOT NULL", time.Now().Add(-5*time.Minute).UTC())
}

func TestTheTenantWithMostOfACauseIsNamed(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 6, outbox.Message{Topic: "webhook", TenantID: "acme"})
		deliver(t, db, "webhook", "w", nil)
		breakEndpoint(t, db, map[string]int{"globex": 12, "acme": 6})
		for _, path := range []string{"/", "/failures", "/topic?topic=webhook"} {
			require.Contains(t, pageText(get(t, h, path)), "12 of them for globex", path)
			require.Equal(t, "/pause?tenant=globex&topic=webhook", linkTo(t, h, path, "Pause this tenant…"))
		}
		for _, path := range []string{"/", "/failures"} {
			require.Equal(t, []any{map[string]any{
				"topic": "webhook", "category": "network", "code": "503", "dead": false, "tenant_id": "globex", "count": 12.0,
			}}, getJSON(t, h, path)["suspects"])
		}
		require.NotContains(t, pageText(get(t, h, "/failures?tenant=globex")), "of them for")

		request(h, http.MethodPost, "/pause", url.Values{"topic": {"webhook"}, "tenant": {"globex"}})
		require.Contains(t, pageText(get(t, h, "/")), "6 of them for acme", "paused messages are not failing")
	})
}

func TestNoTenantIsNamedIfAllFail(t *testing.T) {
	for _, tenants := range []map[string]int{{"globex": 8, "acme": 8}, {"": 12}, {"acme": 2}} {
		h, db := open(t, Options{})
		breakEndpoint(t, db, tenants)
		for _, path := range []string{"/", "/failures"} {
			require.NotContains(t, pageText(get(t, h, path)), "of them for", tenants)
		}
	}
}

func TestTheTenantOfManyRejectionsIsNamed(t *testing.T) {
	h, db := open(t, Options{Authorize: ReadOnly})
	enqueue(t, db, 12, outbox.Message{Topic: "email", TenantID: "initech"})
	deliver(t, db, "email", "w", policy.Failure{Category: policy.CategoryTemplate})
	for _, path := range []string{"/", "/failures"} {
		require.Contains(t, pageText(get(t, h, path)), "12 of them for initech", path)
		require.NotContains(t, pageText(get(t, h, path)), "Pause this tenant", path)
	}
}

func TestAFleetAddsUpATenant(t *testing.T) {
	fleet, eu, other := openFleet(t, everything)
	breakEndpoint(t, eu, map[string]int{"globex": 6, "acme": 1})
	breakEndpoint(t, other, map[string]int{"globex": 2, "acme": 3})
	require.Contains(t, pageText(get(t, fleet, "/failures")), "8 of them for globex")
	require.Regexp(t, "EU: webhook is failing: [^;]+; most common cause: network / 503; 6 of them for globex",
		pageText(get(t, fleet, "/")))
}

func TestManyBouncesNeedAttention(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		for _, c := range []struct {
			bounced, sent int
			attention     bool
		}{{5, 100, true}, {4, 100, false}, {49, 99, false}, {5, 101, false}} {
			h, db := open(t, Options{})
			enqueue(t, db, 4, outbox.Message{Topic: "email", TenantID: "initech"})
			enqueue(t, db, c.sent-4, outbox.Message{Topic: "email", TenantID: "acme"})
			deliver(t, db, "email", "w", nil)
			exec(t, db, "UPDATE outbox SET report_status = 'bounced', "+
				"report_code = CASE id WHEN 1 THEN '5.2.2' ELSE '5.1.1' END WHERE id <= ?", c.bounced)
			text := pageText(get(t, h, "/"))
			require.Equal(t, c.attention, strings.Contains(text, "5 % of email is bouncing: 5 messages in the last hour. "+
				"Among the 5 most recent bounces, 4 have the code 5.1.1 and 4 are for initech"), text)
			require.Equal(t, !c.attention, strings.Contains(text, "All messages are on time"), c)
			require.Equal(t, !c.attention, strings.Contains(text, "On time"), c)

			const path = "/failures?tenant=initech"
			require.False(t, green(get(t, h, path)))
			require.Contains(t, pageText(get(t, h, path)), "4 messages of this tenant bounced, most often with 5.1.1")
			require.Len(t, getJSON(t, h, linkTo(t, h, path, "4 messages"))["records"], 4)
		}
	})
}

func TestAMessageExplainsItsFailures(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, outbox.Message{Topic: "webhook", MaxAttempts: 10})
	for range 10 {
		exec(t, db, "UPDATE outbox SET due_at = created_at")
		exec(t, db, "DELETE FROM outbox_lanes")
		deliver(t, db, "webhook", "w", errUnavailable)
	}
	text := pageText(get(t, h, "/messages/1"))
	require.Contains(t, text, "network: The provider or endpoint could not be reached")
	require.Contains(t, text, "Attempts 1 to 2 are no longer kept Attempt 3 failed")
	require.Contains(t, text, "Attempt 10 failed, and the outbox gave up")
	for _, category := range append(policy.TransientCategories(), policy.PermanentCategories()...) {
		require.NotEmpty(t, meaning(string(category)), category)
	}
}

func TestAPageSaysThatItLogsOnlyIfItDoes(t *testing.T) {
	for _, logs := range []bool{false, true} {
		o := Options{Reveal: revealAll}
		if logs {
			o.Logger = newLog(new(bytes.Buffer))
		}
		h, db := open(t, o)
		enqueue(t, db, 1, outbox.Message{Topic: "email"})
		fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: ReadOnly, Reveal: revealAll, Logger: o.Logger})
		require.NoError(t, err)
		require.Equal(t, logs, strings.Contains(pageText(get(t, h, "/messages/1")), "is logged"))
		require.Equal(t, logs, strings.Contains(pageText(get(t, fleet, "/databases/EU/messages/1")), "is logged"))
	}
}

func TestHostileDataAddsNothingToASearchOrAPeriod(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		const mark = `"><script>alert(1)</script><svg onload=alert(1)>' style='x`
		h, db := open(t, Options{Reveal: revealAll})
		m := outbox.Message{Topic: mark, TenantID: mark, Payload: mark}
		enqueue(t, db, 100, m)
		deliver(t, db, mark, "w", nil)
		exec(t, db, "UPDATE outbox SET report_status = 'bounced', report_code = ?", mark)
		enqueue(t, db, 12, m)
		deliver(t, db, mark, "w", policy.Failure{Category: policy.CategoryTemplate, Code: mark})
		m.IdempotencyKey = mark
		enqueue(t, db, 1, m)
		exec(t, db, "UPDATE outbox SET last_error_text = ? WHERE id = 101", mark)
		name := url.QueryEscape(mark)
		shown := map[string]*html.Node{"search": search(t, h, mark, "tenant", mark)}
		for _, path := range []string{
			"/", "/messages/101", "/topic?topic=" + name, "/topic?from=" + iso(time.Now().Add(-day)) + "&topic=" + name,
			"/failures?" + around(), "/failures?tenant=" + name, "/failures?" + around() + "&tenant=" + name,
		} {
			shown[path] = get(t, h, path)
		}
		for path, page := range shown {
			requireOnlyTemplates(t, path, page)
			require.Contains(t, pageText(page), mark, path)
		}
	})
}
