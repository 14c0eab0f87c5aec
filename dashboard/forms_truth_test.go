package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

// The tests in this file check that a form shows every effect of its action.

// asOpened returns the fields that a page's confirming form submits if the user changes nothing.
func asOpened(page *html.Node) url.Values {
	form := url.Values{}
	for n := range withClass(page, "confirm")[0].Descendants() {
		selected := slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == "selected" })
		if n.Type == html.ElementNode && n.Data == "input" {
			form.Add(attribute(n, "name"), attribute(n, "value"))
		} else if selected {
			form.Add(attribute(n.Parent, "name"), attribute(n, "value"))
		}
	}
	return form
}

// answered posts a form, and returns the page with which the dashboard answers.
func answered(t *testing.T, h http.Handler, status int, path string, form url.Values) *html.Node {
	t.Helper()
	w := request(h, http.MethodPost, path, form)
	require.Equal(t, status, w.Code, "%s", w.Body)
	page, err := html.Parse(w.Body)
	require.NoError(t, err)
	return page
}

func lanesOf(t *testing.T, db *gorm.DB) []outbox.LaneState {
	t.Helper()
	all, err := outbox.Lanes(db)
	require.NoError(t, err)
	return all
}

func TestThePauseFormKeepsAnExistingPause(t *testing.T) {
	for _, lasts := range []time.Duration{0, 10 * time.Minute, 3 * day} {
		single, db := open(t, Options{Actor: func(*http.Request) string { return "bob" }})
		fleet, _, other := openFleet(t, everything)
		for h, db := range map[http.Handler]*gorm.DB{single: db, fleet: other} {
			lane := outbox.Lane{Topic: "email", Type: "sale"}
			require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{For: lasts, Note: "ana: wrong link"}))
			before := lanesOf(t, db)
			page := get(t, h, "/pause?topic=email&type=sale")
			require.Contains(t, pageText(page), "The type sale in topic email is paused until")
			postForm(t, h, "/pause", asOpened(page))
			require.Equal(t, before, lanesOf(t, db))
			require.NotContains(t, pageText(get(t, h, "/pause?topic=email")), "is paused")
		}
	}
}

func TestAPauseThatTheFormHasNotShownIsNotShortened(t *testing.T) {
	single, db := open(t, Options{})
	fleet, eu, _ := openFleet(t, everything)
	for h, db := range map[http.Handler]*gorm.DB{single: db, fleet: eu} {
		form := asOpened(get(t, h, "/pause"))
		form.Set("topic", "email")
		form.Set("for", "4h")
		postForm(t, h, "/pause", form)
		postForm(t, h, "/pause", form) // a double click loses nothing

		require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: "email"}, outbox.PauseOptions{}))
		page := answered(t, h, http.StatusConflict, "/pause", form)
		require.Contains(t, pageText(page), "is paused until it is resumed")
		require.Nil(t, lanesOf(t, db)[0].Until)
		require.Equal(t, "4h", asOpened(page).Get("for"))
		postForm(t, h, "/pause", asOpened(page))
		require.NotNil(t, lanesOf(t, db)[0].Until)
	}
}

func TestAFleetDoesNotCallItsOwnPauseAnEarlierOne(t *testing.T) {
	fleet, eu, other := openFleet(t, everything)
	form := asOpened(get(t, fleet, "/pause?topic=email"))
	require.NoError(t, outbox.Pause(eu, outbox.Lane{Topic: "email"}, outbox.PauseOptions{}))
	text := pageText(answered(t, fleet, http.StatusConflict, "/pause", form))
	require.Len(t, lanesOf(t, other), 1)
	require.Contains(t, text, "EU: An existing pause was left as it is")
	require.Contains(t, text, shard+": The topic email is paused until")
	require.NotContains(t, text, "already")
}

func TestALaneWithAnOpenBreakerCanBePaused(t *testing.T) {
	single, db := open(t, Options{})
	fleet, eu, other := openFleet(t, everything)
	for _, db := range []*gorm.DB{db, eu, other} {
		enqueue(t, db, 1, outbox.Message{Topic: "email"})
		require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: "email"}, outbox.PauseOptions{For: time.Hour}))
	}
	pages := []struct {
		h    http.Handler
		path string
	}{{single, "/lanes"}, {single, "/topic?topic=email"}, {fleet, "/lanes"}}
	for _, p := range pages {
		require.NotContains(t, pageText(get(t, p.h, p.path)), "Pause…", p.path)
	}
	for _, db := range []*gorm.DB{db, eu, other} {
		exec(t, db, "UPDATE outbox_lanes SET reason = 'breaker_open', held_until = paused_until, paused_until = NULL")
	}
	for _, h := range append(fleet.databases, single) {
		h.overview.expire()
	}
	for _, p := range pages {
		require.Contains(t, pageText(get(t, p.h, p.path)), "Pause… Resume…", p.path)
	}
}

func TestANarrowedErasureOffersOnlyWhatTheUserMaySearch(t *testing.T) {
	who := "ana"
	h, db := open(t, Options{
		Authorize: confinedToAcme, Reveal: revealAll, Actor: func(*http.Request) string { return who },
	})
	for _, topic := range []string{"email", "sms"} {
		enqueue(t, db, 1, outbox.Message{Topic: topic, TenantID: "acme", Recipient: "eve@example.com"})
	}
	require.NotContains(t, pageText(get(t, h, "/redact?tenant=acme&recipient_of=1")), "Search again")
	page := get(t, h, "/redact?topic=email&tenant=acme&recipient_of=1")
	require.Contains(t, pageText(page), "limited by Topic: email · Tenant: acme.")
	result := postForm(t, h, "/redact", asOpened(page))
	require.NotContains(t, request(h, http.MethodGet, result, nil).Body.String(), "eve@")
	again, _ := formWith(get(t, h, result), "Search again in all topics")
	require.Equal(t, []string{"2"}, listed(submit(t, h, again)))

	who = "bob"
	require.Equal(t, "/search?tenant=acme", linkTo(t, h, result, "Search in all topics")[1:])
	require.NotContains(t, request(h, http.MethodPost, "/search", again).Body.String(), "eve@")
}

func TestARefusedRedriveKeepsItsRate(t *testing.T) {
	single, db := open(t, Options{})
	bounce(t, db, 4)
	fleet, _, _ := openFleet(t, everything)
	for _, h := range append(fleet.databases, single) {
		h.operations.current = &job{Operation: outbox.Operation{State: outbox.OperationRunning}}
	}
	for _, h := range []http.Handler{single, fleet} {
		for _, rate := range []string{"0", "0.002", "0.5"} { // the page does not offer the last
			form := asOpened(get(t, h, "/redrive?topic=email"))
			form.Set("rate", rate)
			page := answered(t, h, http.StatusConflict, "/redrive", form)
			require.Equal(t, []string{rate}, asOpened(page)["rate"])
		}
	}
}

func TestTheRestOfAnOperationKeepsItsChoices(t *testing.T) {
	h, db := open(t, Options{})
	finish(t, db, 3*day)
	rest := func(o outbox.Operation, label string) *html.Node {
		o, err := h.options.Plugin.BeginOperation(db, o)
		require.NoError(t, err)
		exec(t, db, "UPDATE outbox_operations SET state = 'stopped', ended_at = began_at")
		v := visit(t, h, "/operations/"+itoa(o.ID))
		v.press(label)
		return v.root
	}
	old := outbox.Filter{Statuses: []outbox.Status{outbox.StatusSent}, EndedTo: time.Now().Add(-day - time.Minute)}
	page := rest(outbox.Operation{Action: "purge", Filter: old}, "Purge the rest…")
	require.Equal(t, "4", asOpened(page).Get("count"))
	require.Equal(t, precise(old.EndedTo), asOpened(page).Get("ended_to"))

	page = rest(outbox.Operation{Action: "redrive", Filter: outbox.Filter{Topic: "email"}, Rate: 0.25}, "Redrive the rest…")
	require.Equal(t, "0.25", asOpened(page).Get("rate"))
}

func TestEveryRedriveSaysThatMessagesMayHaveArrived(t *testing.T) {
	fleet, _, db := openFleet(t, everything)
	h, err := New(db, Options{Authorize: everything})
	require.NoError(t, err)
	enqueue(t, db, 1, outbox.Message{Topic: "email"})
	deliver(t, db, "email", "w", errTest)
	exec(t, db, "UPDATE outbox SET status = 'failed', last_error_category = 'outcome_unknown' WHERE id = 2")
	for path, want := range map[string]string{
		"/redrive?id=2": "This message", "/redrive?category=outcome_unknown": "This message",
		"/redrive": "1 of these messages", "/redrive?id=1&id=2": "1 of these messages",
	} {
		require.Contains(t, pageText(get(t, h, path)), want+" may have arrived already", path)
	}
	require.Contains(t, pageText(get(t, fleet, "/redrive")), "1 of these messages may have arrived")
	for _, path := range []string{"/redrive?id=1", "/redrive?category=number"} {
		require.NotContains(t, pageText(get(t, h, path)), "may have arrived", path)
	}
}

func TestARedriveWarnsOfAPauseThatOutlastsItsMessages(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 2, outbox.Message{Topic: "email", Type: "code", ExpiresAt: time.Now().Add(time.Hour)})
	enqueue(t, db, 2, outbox.Message{Topic: "email", Type: "sale"})
	deliver(t, db, "email", "w", errTest)
	for _, c := range []struct {
		lane  outbox.Lane
		lasts time.Duration
		red   bool
	}{
		{outbox.Lane{Topic: "email"}, 2 * time.Hour, true},
		{outbox.Lane{Topic: "email"}, 0, true},
		{outbox.Lane{Topic: "email"}, 10 * time.Minute, false},
		{outbox.Lane{Topic: "email", Type: "code"}, 2 * time.Hour, true},
		{outbox.Lane{Topic: "email", Type: "sale"}, 2 * time.Hour, false},
	} {
		require.NoError(t, outbox.Pause(db, c.lane, outbox.PauseOptions{For: c.lasts}))
		for _, path := range []string{"/redrive", "/redrive?topic=email", "/redrive?id=1&id=3"} {
			red := withClass(get(t, h, path), "bad")
			warns := slices.ContainsFunc(red, func(n *html.Node) bool { return attribute(n.Parent, "class") == "bar pause" })
			require.Equal(t, c.red, warns, "%s %v", path, c)
			require.Equal(t, c.red, getJSON(t, h, path)["outlasts_expiry"] == true)
		}
		_, err := outbox.Resume(db, c.lane)
		require.NoError(t, err)
	}
}

func TestAnActionOnASearchNamesTheSuppressedMessagesThatItLeaves(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	reminder := outbox.Message{Topic: "email", Recipient: "ana@example.com"}
	enqueue(t, db, 1, reminder)
	deliver(t, db, "email", "w", policy.Failure{Category: policy.CategorySuppressed, Code: "paid"})
	enqueue(t, db, 1, reminder)
	confirmation := func(path string) string {
		return pageText(get(t, h, path+"?"+press(search(t, h, reminder.Recipient), path).Encode()))
	}
	require.Contains(t, confirmation("/cancel"), "Cancel 1 message")
	for _, path := range []string{"/cancel", "/redrive"} {
		require.Regexp(t, "Left out: 1 listed message that was suppressed.* must be ticked", confirmation(path))
	}
	v := visit(t, h, "/cancel?found=1&found=2")
	v.press("Tick all listed messages")
	require.Contains(t, pageText(v.root), "Cancel 2 messages")
	require.NotContains(t, pageText(v.root), "Left out")
	require.NotContains(t, pageText(get(t, h, "/cancel?found=2")), "Left out")
	require.Contains(t, pageText(get(t, h, "/cancel?topic=email")), "suppressed messages are left out")
	require.NotContains(t, pageText(get(t, h, "/cancel?topic=email&status=pending")), "left out")
}

func TestSendingAnOldMessageWarnsOfItsOrderingKey(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	price := outbox.Message{Topic: "prices", OrderingKey: "sku:7"}
	enqueue(t, db, 1, price)
	deliver(t, db, "prices", "w", errTest)
	enqueue(t, db, 2, price)
	enqueue(t, db, 1, outbox.Message{Topic: "prices"})
	deliver(t, db, "prices", "w", nil)
	for _, path := range []string{"/send-again?id=2", "/send-again?ordering_key=sku:7", "/redrive?id=1"} {
		v := visit(t, h, path)
		require.Contains(t, pageText(v.root), "arrives after any later messages with that key", path)
		v.press("sku:7")
		require.Equal(t, []string{"3", "2", "1"}, listed(v.root), path)
	}
	warnings := withClass(get(t, h, "/send-again?topic=prices"), "warn")
	require.Len(t, warnings, 1)
	require.Contains(t, pageText(warnings[0]), "arrives after any later messages with that key, and may replace newer data")
	for _, link := range []string{"sku:7", "the messages with the key sku:7"} {
		v := visit(t, h, "/messages/2")
		v.press(link)
		require.Equal(t, []string{"3", "2", "1"}, listed(v.root))
	}
	for _, path := range []string{"/send-again?id=4", "/messages/4"} {
		require.NotContains(t, pageText(get(t, h, path)), "ordering key", path)
	}
}
