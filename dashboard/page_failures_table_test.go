package dashboard

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
)

// shownCell is a number in the table of a period.
type shownCell struct{ topic, cause, column, count, link string }

func (c shownCell) name() string { return c.topic + ", " + c.cause + ", " + c.column }

func cellsOf(page *html.Node) (cells []shownCell) {
	for _, table := range withClass(page, "fates") {
		for _, label := range withClass(table, "phone") {
			parts, number := withClass(label.Parent.Parent, "parts")[0], label.Parent.LastChild
			cells = append(cells, shownCell{
				pageText(parts.FirstChild), pageText(parts.Parent.FirstChild), pageText(label), pageText(number),
				strings.TrimPrefix(attribute(number.FirstChild, "href"), "."),
			})
		}
	}
	return cells
}

func numbersOf(page *html.Node) (numbers []string) {
	for _, c := range cellsOf(page) {
		numbers = append(numbers, c.name()+" "+c.count)
	}
	return numbers
}

func TestACauseHasOneRowWhateverItsTypesAndTimes(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 3, outbox.Message{Topic: "webhook", Type: "paid", TenantID: "globex", MaxAttempts: 1})
		backdate(t, db, 2*day)
		expired := enqueue(t, db, 3, outbox.Message{Topic: "webhook", Type: "shipped", TenantID: "globex", MaxAttempts: 1})
		enqueue(t, db, 2, outbox.Message{Topic: "webhook", TenantID: "acme"})
		deliver(t, db, "webhook", "w", errUnavailable)
		exec(t, db, "UPDATE outbox SET status = 'expired' WHERE id = ?", expired)
		enqueue(t, db, 1, outbox.Message{Topic: "webhook", Delay: day})
		bounce(t, db, 9)

		const path = "/failures?last=day"
		page := get(t, h, path)
		require.Equal(t, []string{
			"webhook, network / 503, Waiting 2", "webhook, network / 503, Dead 6", "email, number / 550, Dead 9",
		}, numbersOf(page), "the red row is first, although it is smaller")
		require.Contains(t, pageText(withClass(page, "fates")[0]), "6 of them for globex")
		require.Contains(t, visibleText(page), meaning("network"))
		require.Contains(t, pageText(withClass(page, "counting")[0]), meaning("number"))
		require.Contains(t, visibleText(page), "Messages that were enqueued earlier have no “affected” bar.")
		require.NotRegexp(t, "shipped|acme|Dead or expired", visibleText(page), "these are folded")
		require.Contains(t, pageText(get(t, h, linkTo(t, h, path, "Example"))), "503")
		require.Len(t, getJSON(t, h, linkTo(t, h, path, "Retries"))["records"], 2)
		require.EqualValues(t, 5, getJSON(t, h, linkTo(t, h, path, "Redrive 5…"))["count"])
		require.EqualValues(t, 3, getJSON(t, h, linkTo(t, h, path+"&topic=webhook", "Redrive…"))["count"], "one type")

		for _, path := range []string{"/failures", "/failures?tenant=globex", path + "&type=paid", path + "&code=503"} {
			page := get(t, h, path)
			require.Empty(t, cellsOf(page), path)
			require.Empty(t, withClass(page, "history"), path)
			require.Contains(t, visibleText(page), "Fix the cause, then redrive its messages.", path)
		}
		h.options.Authorize = ReadOnly
		require.NotContains(t, pageText(get(t, h, path)), "Redrive")
	})
}

func TestTheTableKeepsDeadMessagesThatTheScanHasNotReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := openSlow(t, "judged", 300*time.Millisecond)
		exec(t, o.db, `UPDATE outbox SET status = 'rejected', dead_at = sent_at, sent_at = NULL,
			last_error_category = CASE id WHEN 2500 THEN 'template' ELSE 'number' END WHERE id IN (2500, 5000, 25000)`)
		quick := get(t, o, o.lastDay())
		require.Equal(t, []string{"email, template, Dead 1+", "email, number, Dead 2+"}, numbersOf(quick))
		require.Contains(t, visibleText(quick), "cover only the messages since")
		require.Len(t, getJSON(t, o, cellsOf(quick)[1].link)["records"], 2)
		require.Equal(t, "/messages/2500", linkTo(t, o, o.lastDay(), "Example"))
		require.Equal(t, []string{"email, template, Dead 1", "email, number, Dead 2"}, numbersOf(get(t, o, o.lastDay()+"&long=1")))
	})
}

func TestAPeriodWithoutAStartKeepsItsOldDeadMessages(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		bounce(t, db, 2)
		backdate(t, db, 30*day)
		require.Equal(t, []string{"email, number / 550, Dead 2+"}, numbersOf(get(t, h, "/failures?ended_to="+iso(time.Now()))))
	})
}

func TestAFleetHasOneTableAndAChartForEachDatabase(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		fleet, _, _ := openFleet(t, everything)
		path := "/failures?" + around()
		page := get(t, fleet, path)
		require.Equal(t, []string{"email, number / 550, Dead 4"}, numbersOf(page))
		require.Contains(t, pageText(withClass(page, "fates")[0]), "3 in EU 1 in "+shard)
		require.Len(t, withClass(page, "history"), 2)
		require.Regexp(t, `^/failures\?`, barWith(t, fleet, path, "3 affected"), "it keeps all databases")
		require.Equal(t, "/databases/EU/messages/3", linkTo(t, fleet, path, "Example"))
		require.Contains(t, pageText(get(t, fleet, linkTo(t, fleet, path, "Redrive 4…"))), "4 messages")
	})
}

// barWith returns the link of the first bar whose values contain a text.
func barWith(t *testing.T, h http.Handler, path, text string) string {
	t.Helper()
	for _, values := range withClass(get(t, h, path), "values") {
		if strings.Contains(pageText(values), text) {
			return attribute(values.Parent, "href")[1:]
		}
	}
	require.FailNow(t, "no such bar", "%s: %s", path, text)
	return ""
}

func TestATenantsChartHasOnlyItsOwnData(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Authorize: onlyAcme})
		for _, age := range []time.Duration{5 * time.Hour, 0} {
			for tenant, n := range map[string]int{"acme": 2, "globex": 7} {
				enqueue(t, db, n, outbox.Message{Topic: "email", TenantID: tenant})
			}
			deliver(t, db, "email", "w", policy.Failure{Category: policy.CategoryNumber})
			backdate(t, db, age)
		}
		const path = "/failures?tenant=acme&last=day"
		page := get(t, h, path)
		require.Regexp(t, "^4 failed attempts .* does not show successful attempts.$", pageText(withClass(page, "history")[0]))
		require.Empty(t, withClass(page, "above unknown"))
		require.Equal(t, []string{"email, number, Dead 4"}, numbersOf(page))
		require.Equal(t, []string{"email, number, Dead 2"}, numbersOf(get(t, h, barWith(t, h, path, "2 affected"))))
	})
}

func TestEveryPeriodHasAChartButItsJSONHasOneBucket(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		bounce(t, db, 2)
		backdate(t, db, time.Minute)
		queries := []string{"last=hour", "last=day", "last=week", "ended_to=" + iso(time.Now().Add(day))}
		for _, days := range []int{9, 17, 41, 42, 85, 400, 3000} {
			queries = append(queries, "ended_from="+iso(time.Now().AddDate(0, 0, -days)))
		}
		for _, query := range queries {
			period := getJSON(t, h, "/failures?long=1&"+query)["period"].(map[string]any)
			require.Len(t, period["buckets"], 1, query)
		}
		for _, year := range []string{"3000", "9998", "9999"} {
			queries = append(queries, "ended_from=1970-01-01T00:00&ended_to="+year+"-12-31T00:00")
		}
		for _, query := range queries {
			path := "/failures?" + query
			page := get(t, h, path)
			require.LessOrEqual(t, len(withClass(page, "values")), maxBars+1, query)
			require.LessOrEqual(t, len(withClass(page, "axis date")), maxLabels, query)
			narrowed := get(t, h, barWith(t, h, path, "2 affected"))
			require.Equal(t, []string{"email, number / 550, Dead 2"}, numbersOf(narrowed), query)
		}
	})
}

func TestTheCausesBeyondTheLimitShareARow(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, maxCauseRows+3, outbox.Message{Topic: "webhook"})
		exec(t, db, `UPDATE outbox SET status = 'failed', attempts = 1, dead_at = created_at,
			last_error_category = 'network', last_error_code = id`)
		numbers := numbersOf(get(t, h, "/failures?last=day"))
		require.Len(t, numbers, maxCauseRows+1)
		require.Contains(t, numbers[maxCauseRows], "Other causes, Dead 3")
	})
}

func TestDeadMessagesWithAFailureReportCanBeRedriven(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		byType := func() *html.Node { return withClass(get(t, h, "/failures?last=day"), "fold")[0] }
		bounce(t, db, 3)
		require.NotContains(t, byType().Attr, html.Attribute{Key: "open"})
		exec(t, db, "UPDATE outbox SET report_status = 'failed', report_at = dead_at")
		require.Contains(t, byType().Attr, html.Attribute{Key: "open"})
		require.Contains(t, pageText(byType()), "Redrive…")
	})
}
