package dashboard

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// refresh has the page refresh itself now, as when its tab becomes visible, and waits for that.
func refresh(page *browser.Page) {
	page.Helper()
	browser.Eval[bool](page, `document.getElementById("updated").textContent = "",
		document.dispatchEvent(new Event("visibilitychange"))`)
	page.Await(`document.getElementById("updated").textContent !== ""`)
}

// TestARefreshDisturbsNobody checks that a page shows new messages, but not while the user works on it.
func TestARefreshDisturbsNobody(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	rig.Enqueue(t, db, rig.Mail("first"))
	page := chromium.Open(t)
	page.Visit(serve(t, db, dashboard.Options{}) + "messages")
	page.Tick("Select record 1")
	page.Fill("Topic", "ema")

	rig.Enqueue(t, db, rig.Mail("second"))
	refresh(page)
	require.Equal(t, "ema", page.Value("Topic"))
	require.True(t, browser.Eval[bool](page, `document.querySelector("table input").checked`))
	require.NotContains(t, page.Text("table"), "second", "rows must not move while some are selected")
	require.Equal(t, "Paused while you select", page.Text("#updated"))

	page.Tick("Select record 1")
	page.Fill("Topic", "email")
	refresh(page)
	require.Contains(t, page.Text("table"), "second")
	require.Equal(t, "email", page.Value("Topic"))
}

func TestARefreshKeepsTheCountOfALongList(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(70, rig.Mail("first"))
	page := chromium.Open(t)
	page.Visit(serve(t, r.DB, dashboard.Options{}) + "messages?topic=email")
	counted := page.Text(".total")
	r.Enqueue(1, rig.Mail("second"))
	refresh(page)
	refresh(page)
	require.Contains(t, page.Text("table"), "second")
	require.Regexp(t, "^"+counted+` Counted at [^C]+$`, page.Text(".total"))

	page.Resize(360, 740)
	const firstRow = `document.querySelector("tbody tr").getBoundingClientRect().bottom`
	require.Less(t, browser.Eval[float64](page, firstRow), 740.0, "a phone shows the first row at once")
}

// TestALinkHoldsNothingBack checks that a list goes on after somebody has opened a message in another
// tab, which leaves the focus on its link.
func TestALinkHoldsNothingBack(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	rig.Enqueue(t, db, rig.Mail("first"))
	page := chromium.Open(t)
	page.Visit(serve(t, db, dashboard.Options{}) + "messages")
	const focused = `document.activeElement.href`
	first := browser.Eval[string](page, `document.querySelector("th a").focus(), `+focused)
	rig.Enqueue(t, db, rig.Mail("second"))
	refresh(page)
	require.Contains(t, page.Text("table"), "second")
	require.Contains(t, page.Text("#updated"), "Updated")
	require.Equal(t, first, browser.Eval[string](page, focused), "the keyboard goes on where it was")
}

// TestTimesAreTypedAsShown filters by a time as the pages show it to a person in Kathmandu, whose
// clock is 5:45 hours ahead of UTC.
func TestTimesAreTypedAsShown(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(2, rig.Mail("welcome"))
	r.Exec("UPDATE outbox SET created_at = '2026-03-01 08:15:00Z' WHERE id = 1")
	r.Exec("UPDATE outbox SET created_at = '2026-03-01 08:17:00Z' WHERE id = 2")
	page := chromium.Open(t)
	page.TimeZone("Asia/Kathmandu")
	page.Visit(serve(t, r.DB, dashboard.Options{}) + "messages")
	page.Press("More filters")
	browser.Eval[string](page, `document.querySelector("[name=from]").value = "2026-03-01T14:01"`)
	page.Click("Filter")
	require.Contains(t, page.URL(), "from=2026-03-01T08%3A16%3A00Z")
	require.Equal(t, []string{"2"}, browser.Eval[[]string](page, `[...document.querySelectorAll("[name=id][type=checkbox]")].map(e => e.value)`))
	require.Regexp(t, `Mar.* 1, 2026.* 0?2:01 PM GMT\+5:45`, page.Text(".chips"))
	require.Equal(t, "2026-03-01T14:01", browser.Eval[string](page, `document.querySelector("[name=from]").value`))
	page.Click("Sent")
	require.Contains(t, page.URL(), "from=2026-03-01T08%3A16%3A00Z", "links keep the time")
}

// TestTimesSurviveAChangeOfTheClocks shows times around both changes in Berlin, and submits them.
func TestTimesSurviveAChangeOfTheClocks(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	home := serve(t, rig.New(t).DB, dashboard.Options{})
	page := chromium.Open(t)
	page.TimeZone("Europe/Berlin")
	for _, c := range []struct{ utc, local, zone string }{
		{"2026-03-29T00:30:00Z", "2026-03-29T01:30", "GMT+1"},
		{"2026-03-29T01:30:00Z", "2026-03-29T03:30", "GMT+2"},
		{"2026-10-24T23:30:00Z", "2026-10-25T01:30", "GMT+2"},
		{"2026-10-25T00:30:00Z", "2026-10-25T02:30", "GMT+2"},
		{"2026-10-25T01:30:00Z", "2026-10-25T02:30", "GMT+1"},
	} {
		page.Visit(home + "messages?from=" + c.utc)
		const field = `document.querySelector("[name=from]")`
		require.Equal(t, c.local, browser.Eval[string](page, field+".value"), c.utc)
		require.Contains(t, browser.Eval[string](page, field+".labels[0].textContent"), c.zone, c.utc)
		page.Click("Filter")
		require.Contains(t, page.URL(), "from="+url.QueryEscape(c.utc))
	}
}

// TestMessagesDisappear opens messages and lanes that others have changed since the page was loaded.
func TestMessagesDisappear(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	rig.Enqueue(t, db, rig.Mail("first"), rig.Mail("second"))
	home := serve(t, db, dashboard.Options{})
	withAndWithoutScripts(t, func(page *browser.Page) {
		rig.Enqueue(page, db, rig.Mail("third"))
		page.Visit(home + "messages")
		rig.Exec(page, db, "DELETE FROM outbox WHERE type = 'third'")
		page.Refused(http.StatusNotFound, func() { page.ClickIn("third", "email") })
		require.Contains(page, page.Text("main"), "Go to the overview")

		page.Visit(home + "lanes")
		require.NoError(page, outbox.Pause(db, outbox.Lane{Topic: "email"}, outbox.PauseOptions{}))
		page.ClickIn("email", "Pause")
		page.Click("Pause delivery")
		require.Contains(page, page.Text("table"), "Paused")
		page.ClickIn("email", "Resume")
		_, err := outbox.Resume(db, outbox.Lane{Topic: "email"})
		require.NoError(page, err)
		page.Click("Resume delivery")
		require.Contains(page, page.Text("table"), "Not held")
	})
}

// TestKeyboard pauses a topic without a mouse.
func TestKeyboard(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	db := rig.New(t).DB
	rig.Enqueue(t, db, rig.Mail("first"))
	page := chromium.Open(t)
	page.Visit(serve(t, db, dashboard.Options{}) + "lanes")
	page.TabTo("Skip to content")
	page.Keys(kb.Enter)
	page.TabTo("Pause")
	page.Enter()
	page.TabTo("Reason")
	page.Keys("by keyboard")
	page.Enter()
	lanes, err := outbox.Lanes(db)
	require.NoError(t, err)
	require.Equal(t, "by keyboard", lanes[0].Note)
}

func TestARefreshKeepsTheFocusOnALinkToTheLastHour(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	endAs(t, r.DB, 300, outbox.Message{Topic: "sms"}, "expired", "", "")
	home, page := serve(t, r.DB, dashboard.Options{}), chromium.Open(t)
	page.Visit(home + "failures?topic=sms")
	inspect(page, "expired-failures")
	page.Visit(home)
	inspect(page, "expired-overview")
	page.TabTo("expired")
	const link = `document.querySelector(".attention a[href*='status=expired']").href`
	first := browser.Eval[string](page, link)
	r.Await("a link with a later time", func() bool {
		refresh(page)
		return browser.Eval[string](page, link) != first
	})
	require.Equal(t, browser.Eval[string](page, link), browser.Eval[string](page, "document.activeElement.href ?? ''"))
}

func TestRowsKeepTheirWordsWholeOnAPhone(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, confirmation(48213, "acme"))
	deliver(r, "email", nil)
	_, err := outbox.SendAgain(r.DB, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{1}}})
	require.NoError(t, err)
	page := chromium.Open(t)
	searchFor(page, serve(t, r.DB, revealing), "48213")
	page.Settle()
	inspect(page, "search-rows")
	page.Resize(360, 640)
	const brokenWords = `(() => {
		const broken = [], texts = document.createTreeWalker(document.querySelector(".records tbody"), NodeFilter.SHOW_TEXT);
		while (texts.nextNode()) for (const word of texts.currentNode.data.matchAll(/\w+/g)) {
			const range = new Range();
			range.setStart(texts.currentNode, word.index);
			range.setEnd(texts.currentNode, word.index + word[0].length);
			if (range.getClientRects().length > 1) broken.push(word[0]);
		}
		return broken;
	})()`
	require.Empty(t, browser.Eval[[]string](page, brokenWords))
}
