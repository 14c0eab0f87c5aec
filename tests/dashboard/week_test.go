package dashboard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// hostile is in the week's keys, payloads, tenants and responses. It must stay text.
const hostile = `<img src=x onerror=alert(1)>"'`

// The tenants of the week that have a problem.
const (
	brokenTenant   = "globex" + hostile
	bouncingTenant = "initech"
)

// week is the story of a shop: email was down for two hours some time ago, one customer's webhook
// endpoint is broken, and another's mail bounces.
type week struct {
	t      *testing.T
	db     *gorm.DB
	now    time.Time
	outage time.Time // its start
	order  string    // the number of an order, which is also the ID of an unrelated record
}

func tellWeek(t *testing.T, db *gorm.DB) week {
	w := week{t: t, db: db, now: time.Now().UTC().Truncate(time.Second).Add(time.Millisecond), order: "7"}
	w.outage = w.now.Truncate(time.Hour).Add(-8 * time.Hour)
	w.ordinaryDays()
	w.nightlyOutage()
	w.brokenEndpoint()
	w.bounces()
	w.countAttempts()
	return w
}

// send enqueues messages and attempts them once. The attempts end with err.
func (w week) send(n int, message func(i int) outbox.Message, err error) (first int64) {
	var messages []outbox.Message
	for i := range n {
		messages = append(messages, message(i))
	}
	first = rig.Enqueue(w.t, w.db, messages...)[0].ID
	w.attempt(messages[0].Topic, err)
	return first
}

func (w week) attempt(topic string, result error) {
	p, err := outbox.NewProcessor(w.db, outbox.ProcessorConfig{
		Owner: "worker-1", Logger: slog.New(slog.DiscardHandler), ErrorText: responseOf,
		Transports: map[string]outbox.Transport{
			topic: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
				return fmt.Sprint("msg_", d.ID), result
			}),
		},
	})
	require.NoError(w.t, err)
	require.Empty(w.t, p.ProcessAll(w.t.Context()).LastError)
}

func responseOf(err error) string { return policy.FailureOf(err).Err.Error() }

// move gives the records from an ID on other times.
func (w week) move(from int64, enqueued, sent time.Time) {
	change(w.t, w.db, map[string]any{"created_at": enqueued, "due_at": enqueued, "sent_at": sent}, "id >= ?", from)
}

func confirmation(order int, tenant string) outbox.Message {
	return outbox.Message{
		Topic: "email", Type: "order_confirmation", TenantID: tenant, Recipient: secret,
		IdempotencyKey: fmt.Sprintf("order:%d:confirmation", order), Payload: map[string]int{"order": order},
	}
}

func (w week) ordinaryDays() {
	for days := 6; days > 0; days-- {
		at := w.now.AddDate(0, 0, -days)
		w.move(w.send(3, func(i int) outbox.Message { return confirmation(1000+10*days+i, "acme") }, nil), at, at)
	}
	at := w.now.Add(-20 * time.Hour)
	w.move(w.send(2, func(i int) outbox.Message {
		m := confirmation(7, "acme")
		m.IdempotencyKey += hostile
		if i == 1 { // as in the quick start, it has no key
			m.Type, m.IdempotencyKey, m.Payload = "order_shipped", "", map[string]string{"subject": "Order #7 " + hostile}
		}
		return m
	}, nil), at, at)
}

// nightlyOutage has a few failed attempts. The other messages wait behind the breaker.
func (w week) nightlyOutage() {
	tenants := []string{"acme", "acme", "umbrella", "hooli"}
	message := func(from int) func(int) outbox.Message {
		return func(i int) outbox.Message { return confirmation(from+i, tenants[i%4]) }
	}
	first := w.send(4, message(2000), policy.Failure{Category: policy.CategoryNetwork, Code: "421", Err: errors.New("down")})
	change(w.t, w.db, map[string]any{"due_at": w.outage}, "id >= ?", first)
	w.attempt("email", nil)
	end := w.outage.Add(2 * time.Hour)
	w.move(first, w.outage.Add(time.Minute), end)
	for i := range 4 {
		w.move(w.send(8, message(2100+10*i), nil), w.outage.Add(time.Duration(10+30*i)*time.Minute), end)
	}
}

func (w week) brokenEndpoint() {
	w.send(5, func(int) outbox.Message { return outbox.Message{Topic: "webhook", TenantID: "hooli"} }, nil)
	first := w.send(31, func(i int) outbox.Message {
		m := outbox.Message{Topic: "webhook", Type: "order.paid", TenantID: brokenTenant}
		if i == 0 {
			m.TenantID = "acme"
		}
		return m
	}, policy.Failure{Category: policy.CategoryNetwork, Code: "500", Err: errors.New("signature mismatch " + hostile)})
	change(w.t, w.db, map[string]any{"failing_since": w.now.Add(-40 * time.Minute)}, "id >= ?", first)
}

func (w week) bounces() {
	first := w.send(100, func(i int) outbox.Message {
		if i < 20 {
			return confirmation(3000+i, bouncingTenant)
		}
		return confirmation(3000+i, "acme")
	}, nil)
	change(w.t, w.db, map[string]any{"report_status": "bounced", "report_code": "5.1.1", "report_at": w.now},
		"id >= ? AND id < ?", first, first+22)
}

// countAttempts stores the attempts of the last five days, as after an upgrade.
func (w week) countAttempts() {
	rig.Exec(w.t, w.db, "DELETE FROM outbox_minutes WHERE topic = 'email'")
	var rows []map[string]any
	for at := w.now.Truncate(time.Hour).AddDate(0, 0, -5); at.Before(w.now); at = at.Add(30 * time.Minute) {
		hour := int(at.Sub(w.outage).Abs().Hours()) % 24 // the outage is at night, whenever this runs
		sent, failed := 6+min(hour, 24-hour), 0
		if !at.Before(w.outage) && at.Sub(w.outage) < 2*time.Hour {
			sent, failed = 0, 1
		} else if at.Sub(w.outage) == 2*time.Hour {
			sent += 36
		}
		rows = append(rows, map[string]any{"minute": at.Unix() / 60, "topic": "email", "sent": sent, "failed": failed})
	}
	require.NoError(w.t, w.db.Table("outbox_minutes").Create(rows).Error)
}

// TestSupportFindsOutWhatHappened answers each question in at most three steps from the overview.
func TestSupportFindsOutWhatHappened(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		w := tellWeek(t, db)
		home := serve(t, db, dashboard.Options{Reveal: func(*http.Request, outbox.Record) bool { return true }})
		page := chromium.Open(t)
		page.TimeZone("Asia/Tokyo")
		for _, question := range []func(*browser.Page){w.didItGoOut, w.whatHappened, w.whoseFault, w.whatWasSaid} {
			page.Visit(home)
			question(page)
		}
	})
}

// inspect checks that a page has no markup from the data. On one engine, it also checks its looks.
func (w week) inspect(page *browser.Page, name string) {
	require.Zero(page, browser.Eval[int](page, `document.querySelectorAll("main img").length`), name)
	if w.db.Name() != "postgres" {
		return
	}
	page.CheckAccessibility()
	page.Screenshot("week-" + name)
	page.ColorScheme("dark")
	page.Screenshot("week-" + name + "-dark")
	page.Resize(320, 640)
	page.CheckWidth()
	page.Screenshot("week-" + name + "-narrow")
	page.Resize(1280, 800)
	page.ColorScheme("light")
}

func (w week) didItGoOut(page *browser.Page) {
	page.Fill("ID, key", w.order)
	page.Click("Search")
	page.Settle()
	require.Equal(page, w.order, page.Value("ID, key"))
	require.NotContains(page, page.URL(), "?")
	require.Contains(page, page.Text(".total"), "2 messages match.")
	found := page.Text(".records")
	require.Regexp(page, `(?s)order_shipped.*payload\s+Sent.*order_confirmation.*idempotency key, payload\s+Sent`, found)
	require.Contains(page, found, "order:7:confirmation"+hostile)
	require.Regexp(page, `(?s)The record with this ID.*order:1040:confirmation.*record ID`, page.Text("main"))
	w.inspect(page, "search")

	page = page.OpenIn("order_shipped", "email")
	defer page.Close()
	require.Contains(page, page.Text(".why"), "was sent at")
	page.Click("Show private data")
	require.Contains(page, page.Text("pre"), "img src=x onerror=alert(1)")
}

func (w week) whatHappened(page *browser.Page) {
	page.Click("email")
	page.Click("Last day")
	page.Settle()
	const summary = `Sent at once\s+102\s+Sent late or after a retry\s+36\s+Still waiting\s+0\s+Dead or expired\s+0\s+Bounced\s+22`
	require.Regexp(page, summary, page.Text("#history"))
	require.Regexp(page, `(?s)Delayed without a failed attempt.*32.*network / 421.*4`, page.Text(".breakdown"))
	require.Regexp(page, `(?s)Most affected tenants.*acme\s+20.*hooli\s+9`, page.Text(".breakdown"))

	tokyo := w.outage.Add(9 * time.Hour)
	bar := fmt.Sprintf(`document.querySelector('.plot a[href*="from=%s"]')`, w.outage.Format("2006-01-02T15"))
	shown := bar + `.querySelector(".values").offsetWidth > 100`
	require.False(page, browser.Eval[bool](page, shown))
	browser.Eval[any](page, bar+".focus()")
	require.True(page, browser.Eval[bool](page, shown))
	require.Contains(page, page.Text(".plot a:focus"),
		tokyo.Format("15:04")+"–"+tokyo.Add(time.Hour).Format("15:04")+": 0 sent, 2 failed; 20 affected")
	w.inspect(page, "day")
	browser.Eval[any](page, bar+".focus()")
	page.Enter()
	page.Settle()
	require.Regexp(page, `Sent at once\s+0\s+Sent late or after a retry\s+20`, page.Text("#history"))
	require.Equal(page, tokyo.Format("2006-01-02T15:04"), page.Value("From"))
	w.inspect(page, "hour")
	page.Click("Last week")
	page.Settle()
	require.Contains(page, page.Text(".history"), "no data before")
	w.inspect(page, "week")

	page.Click("Failures")
	page.Press("Filter by")
	for name, at := range map[string]time.Time{"ended_from": tokyo, "ended_to": tokyo.Add(2 * time.Hour)} {
		browser.Eval[string](page, fmt.Sprintf(`document.forms[0].%s.value = %q`, name, at.Format("2006-01-02T15:04")))
	}
	page.Fill("Topic", "email")
	page.Enter()
	page.Settle()
	require.Regexp(page, `(?s)Delayed without a failed attempt.*32.*network / 421.*4`, page.Text(".fates"))
	page.Press("By time of enqueue")
	require.Contains(page, page.Text("main"), "4 attempts failed in this period")
	require.Regexp(page, `Sent late or after a retry\s+36`, page.Text("main"))
	require.NotContains(page, page.Text("main"), "No failures")
	w.inspect(page, "failures-period")
}

func (w week) whoseFault(page *browser.Page) {
	home := page.URL()
	attention := page.Text(".attention")
	require.Contains(page, attention, "30 of them for "+brokenTenant)
	require.Contains(page, attention, "22 % of email is bouncing")
	require.Contains(page, attention, "22 have the code 5.1.1 and 20 are for "+bouncingTenant)
	w.inspect(page, "overview")
	page.Click("Pause this tenant")
	require.Equal(page, brokenTenant, page.Value("Tenant"))

	page.Visit(home)
	page.Click("Failures")
	require.Contains(page, page.Text(".causes"), "30 of them for "+brokenTenant)
	w.inspect(page, "failures")
	page.Press("Filter by")
	page.Fill("Tenant", bouncingTenant)
	page.Enter()
	page.Settle()
	require.Contains(page, page.Text("main"), "20 messages of this tenant bounced, most often with 5.1.1")
	w.inspect(page, "failures-tenant")
	page.Click("20 messages")
	require.Contains(page, page.Text(".total"), "20 messages match.")
	w.inspect(page, "messages")
}

func (w week) whatWasSaid(page *browser.Page) {
	page.Click("Failures")
	page.Click("Example")
	require.Contains(page, page.Text(".why"), "responded with a server error")
	require.NotContains(page, page.Text("main"), "signature mismatch")
	require.NotContains(page, page.Text(".private"), "logged")
	page.Click("Show private data")
	require.Contains(page, page.Text("#record .details"), "signature mismatch "+hostile)
	w.inspect(page, "message")
}

// TestAChartFitsAPhoneAtEveryHour varies the end of a period, which moves the labels of its axis.
func TestAChartFitsAPhoneAtEveryHour(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	today := time.Now().UTC().Truncate(24 * time.Hour)
	rig.Exec(t, db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, 'email', 90000, 0)",
		today.Add(-24*time.Hour).Unix()/60) // a wide scale leaves less room for the bars
	home := serve(t, db, dashboard.Options{})
	page := chromium.Open(t)
	page.Resize(320, 640)
	for hour := range 24 {
		to := today.Add(time.Duration(hour-23) * time.Hour)
		for _, from := range []time.Time{to.AddDate(0, 0, -1), to.AddDate(0, 0, -7)} {
			page.Visit(home + "topic?topic=email&from=" + from.Format(time.RFC3339) + "&to=" + to.Format(time.RFC3339))
			page.CheckWidth()
		}
	}
	require.Contains(t, page.Text(".plot"), today.AddDate(0, 0, -3).Format("Jan 2"))
	require.NotEmpty(t, page.Text(".axis.date"))
}
