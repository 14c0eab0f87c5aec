package dashboard

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

// revealSlowly refuses the topic "slow", and takes longer for that than one call of Search has.
func revealSlowly(_ *http.Request, r outbox.Record) bool {
	if r.Topic == "slow" {
		time.Sleep(600 * time.Millisecond)
	}
	return r.Topic != "slow" && r.Topic != "salaries"
}

// spread enqueues old messages, each followed by one that makes a search for the text stop. Their
// IDs are 5,000 apart and begin at 5,000, so no step of such a search has two of them.
func spread(t *testing.T, db *gorm.DB, text string, messages ...outbox.Message) {
	t.Helper()
	for _, m := range messages {
		enqueue(t, db, 1, m)
		enqueue(t, db, 1, outbox.Message{Topic: "slow", TenantID: m.TenantID, Recipient: text, Payload: text})
	}
	require.NoError(t, db.Exec("UPDATE outbox SET id = -id").Error)
	require.NoError(t, db.Exec("UPDATE outbox SET id = (1 - id) / 2 * 5000 + (1 - id) % 2").Error)
	backdate(t, db, 12*day)
}

func times(n int, m outbox.Message) []outbox.Message { return slices.Repeat([]outbox.Message{m}, n) }

// formWith returns the fields of the form with a button, and whether live.js would submit it.
func formWith(page *html.Node, button string) (fields url.Values, auto bool) {
	for n := range page.Descendants() {
		if n.Type == html.ElementNode && n.Data == "form" && strings.TrimSpace(pageText(n)) == button {
			isAuto := func(a html.Attribute) bool { return a.Key == "data-auto" }
			return hiddenFields(n), slices.ContainsFunc(n.Attr, isAuto)
		}
	}
	return nil, false
}

const searchOlder = "Search older messages"

func submit(t *testing.T, h http.Handler, form url.Values) *html.Node {
	t.Helper()
	w := request(h, http.MethodPost, "/search", form)
	require.Equal(t, http.StatusOK, w.Code, w.Body)
	page, err := html.Parse(w.Body)
	require.NoError(t, err)
	return page
}

// proceed continues a search as live.js does, and returns the page after each request.
func proceed(t *testing.T, h http.Handler, page *html.Node) []*html.Node {
	t.Helper()
	all := []*html.Node{page}
	for form, auto := formWith(page, searchOlder); auto; form, auto = formWith(page, searchOlder) {
		require.Less(t, len(all), 200, "the search does not end")
		page = submit(t, h, form)
		all = append(all, page)
	}
	return all
}

func lastOf(pages []*html.Node) *html.Node { return pages[len(pages)-1] }

// listed returns the IDs of the messages that a user can tick.
func listed(page *html.Node) (ids []string) {
	for n := range page.Descendants() {
		if attribute(n, "type") == "checkbox" {
			ids = append(ids, attribute(n, "value"))
		}
	}
	return ids
}

func TestASearchKeepsItsHitsUntilItEnds(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		var log bytes.Buffer
		h, db := open(t, Options{Reveal: revealSlowly, Logger: newLog(&log)})
		messages := times(12, outbox.Message{Topic: "email"})
		messages[0].Payload, messages[6].Payload, messages[11].Payload = "A48213X", "A48213X", "A48213X"
		messages[3].IdempotencyKey = "order:A48213X"
		spread(t, db, "A48213X", messages...)

		first := search(t, h, "A48213X")
		require.Equal(t, []string{"60000", "20000"}, listed(first), "the newest, and the key")
		require.Contains(t, pageText(first), "At least 2 messages match.")
		require.NotContains(t, log.String(), "continued")
		form, _ := formWith(first, searchOlder)
		began := time.Now()
		submit(t, h, form)
		require.InDelta(t, 2, time.Since(began).Seconds(), 0.5, "in virtual time")

		log.Reset()
		pages := proceed(t, h, first)
		require.Greater(t, len(pages), 2)
		require.Equal(t, len(pages)-1, strings.Count(log.String(), "searched=recipients,payloads continued=true"))
		require.NotContains(t, log.String(), "A48213X")
		require.Equal(t, []string{"60000", "35000", "20000", "5000"}, listed(lastOf(pages)))
		text := pageText(lastOf(pages))
		require.Contains(t, text, "4 messages match.")
		require.NotContains(t, text, "At least")
		require.Contains(t, text, "It covered the IDs, keys, recipients and payloads of all stored messages")
		require.Contains(t, text, "The oldest stored message is from "+utc(time.Now().Add(-12 * day))[:6])
		require.Contains(t, text, "DeleteSent may have removed records")
		require.NotContains(t, text, searchOlder)
	})
}

func TestASearchWithoutAMatchEndsWithWhatItCovered(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		spread(t, db, "gift", times(6, outbox.Message{Topic: "email"})...)
		from := time.Now().Add(-20 * day)
		text := pageText(lastOf(proceed(t, h, search(t, h, "gift", "from", iso(from)))))
		require.Contains(t, text, "No message found")
		require.Contains(t, text, "of the messages enqueued since "+utc(from))
		require.Contains(t, text, "Binary and encrypted payloads are not searched")
	})
}

// Some messages are to the address and mention it too, so both passes find them.
func TestAnAddressIsSearchedTwiceAndEachMatchListedOnce(t *testing.T) {
	for _, to := range []string{"ana@example.com", "+15550100123"} {
		withoutHurry(t, func(t *testing.T) {
			h, db := open(t, Options{Reveal: revealSlowly})
			var messages []outbox.Message
			var addressed, mentioned []string
			for i := range 90 {
				m, id := outbox.Message{Topic: "email"}, fmt.Sprint(5000*(i+1))
				if i%3 != 0 {
					m.Payload = to
				}
				if i%3 != 2 {
					m.Recipient, addressed = to, append(addressed, id)
				} else {
					mentioned = append(mentioned, id)
				}
				messages = append(messages, m)
			}
			spread(t, db, to, messages...)

			first := search(t, h, to)
			require.Contains(t, pageText(first), "Payloads come last")
			full := lastOf(proceed(t, h, first))
			require.ElementsMatch(t, addressed[10:], listed(full))
			next, _ := formWith(full, "Next page")
			rest := lastOf(proceed(t, h, submit(t, h, next)))
			require.ElementsMatch(t, slices.Concat(addressed[:10], mentioned), listed(rest))
			require.Contains(t, pageText(rest), "40 more messages match.")
			require.Contains(t, pageText(rest), "The search is complete")
		})
	}
}

func TestAPageThatFillsInTheMiddleOfAResultLosesNothing(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		gift := outbox.Message{Topic: "email", Payload: "gift"}
		enqueue(t, db, 70, gift)
		enqueue(t, db, 250, outbox.Message{Topic: "email"})
		enqueue(t, db, 1, outbox.Message{Topic: "slow", Payload: "gift"})
		enqueue(t, db, 3, gift)
		backdate(t, db, 12*day)
		full := lastOf(proceed(t, h, search(t, h, "gift")))
		require.Len(t, listed(full), pageSize)
		next, _ := formWith(full, "Next page")
		all := slices.Concat(listed(full), listed(submit(t, h, next)))
		require.Len(t, all, 73)
		require.Len(t, slices.Compact(all), 73)
	})
}

func TestHitsInTheFormMustMatchAgain(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly, Authorize: func(_ *http.Request, a Action) error {
			if a.TenantID != "acme" {
				return context.Canceled
			}
			return nil
		}})
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme", Payload: "gift"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "globex", Payload: "gift"})
		enqueue(t, db, 1, outbox.Message{Topic: "salaries", TenantID: "acme", Payload: "gift"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme", Payload: "other"})
		form := url.Values{
			"text": {"gift"}, "tenant": {"acme"}, "long": {"1"}, "hits": {"1 2 3 4 5"},
			"pass": {passEnded}, "after": {searchPosition{after: 1}.cursor()},
		}
		require.Equal(t, []string{"1"}, listed(submit(t, h, form)))
		for _, hits := range []string{"x", "-1", strings.Repeat("1 ", pageSize+1)} {
			form.Set("hits", hits)
			require.Equal(t, http.StatusBadRequest, request(h, http.MethodPost, "/search", form).Code)
		}
		form.Set("hits", "2")
		form.Del("tenant")
		require.Equal(t, http.StatusForbidden, request(h, http.MethodPost, "/search", form).Code)
	})
}

func TestAThirdLongRequestKeepsItsHitsAndGetsTheButton(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		spread(t, db, "gift", times(3, outbox.Message{Topic: "email", Payload: "gift"})...)
		require.True(t, h.long.begin())
		require.True(t, h.long.begin())
		pages := proceed(t, h, search(t, h, "gift"))
		require.Len(t, pages, 2)
		require.Equal(t, []string{"15000"}, listed(pages[1]))
		require.Contains(t, pageText(pages[1]), "this one has paused")

		h.long.end()
		form, _ := formWith(pages[1], searchOlder)
		require.Len(t, listed(lastOf(proceed(t, h, submit(t, h, form)))), 3)
		require.EqualValues(t, 1, h.long.running.Load())
	})
}

// stall makes the queries of a scan wait for the end of their context while *on is true.
func stall(t *testing.T, db *gorm.DB, on *bool) {
	wait := func(tx *gorm.DB) {
		where := fmt.Sprint(tx.Statement.Clauses["WHERE"].Expression)
		if *on && strings.Contains(where, "LIKE") && !strings.Contains(where, "json_each") {
			<-tx.Statement.Context.Done()
		}
	}
	require.NoError(t, dbconn.Session(t.Context(), db).Callback().Row().Before("gorm:row").Register("stall", wait))
}

func TestATimeoutPausesASearch(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		spread(t, db, "gift", times(3, outbox.Message{Topic: "email", Payload: "gift"})...)
		first, stalled := search(t, h, "gift"), true
		stall(t, db, &stalled)
		paused := lastOf(proceed(t, h, first))
		require.Equal(t, []string{"15000"}, listed(paused))
		require.Contains(t, pageText(paused), "The database is slow")

		stalled = false
		form, _ := formWith(paused, searchOlder)
		require.Len(t, listed(lastOf(proceed(t, h, submit(t, h, form)))), 3)
	})
}

func TestAScriptGetsOneCallOfSearch(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		spread(t, db, "gift", times(3, outbox.Message{Topic: "email", Payload: "gift"})...)
		found := searchJSON(t, h, url.Values{"text": {"gift"}, "words": {"1"}, "long": {"1"}, "hits": {"5000"}})
		require.Len(t, found["records"], 1)
		require.Equal(t, true, found["partial"])
	})
}

func TestTheRecordWithTheIDIsNeverAMatch(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		spread(t, db, "10000", times(6, outbox.Message{Topic: "email"})...)
		pages := proceed(t, h, search(t, h, "10000"))
		require.Greater(t, len(pages), 1)
		for _, page := range pages {
			text := pageText(page)
			require.Regexp(t, "The record with this ID.*10000 Matched: record ID", text)
			require.NotRegexp(t, `messages? match|Send again|Delete content`, text)
		}
		require.Contains(t, pageText(lastOf(pages)), "No message found")
	})
}

func TestAFleetContinuesInEveryDatabase(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		dbs, gift := map[string]*gorm.DB{}, outbox.Message{Topic: "email", Payload: "gift"}
		for _, name := range []string{"EU", "US", "full"} {
			_, dbs[name] = open(t, Options{})
		}
		spread(t, dbs["EU"], "gift", times(2, gift)...)
		spread(t, dbs["US"], "gift", times(9, gift)...)
		enqueue(t, dbs["full"], 60, gift)
		enqueue(t, dbs["full"], 1, outbox.Message{Topic: "email", IdempotencyKey: "gift"})
		f, err := NewFleet(dbs, Options{Authorize: everything, Reveal: revealSlowly})
		require.NoError(t, err)

		first := search(t, f, "gift")
		text := pageText(lastOf(proceed(t, f, first)))
		require.Regexp(t, "EU 2 messages match.*US 9 messages match.*full At least 51 messages match.*Next page", text)
		require.NotContains(t, text, searchOlder)

		t.Log("a database that fails midway keeps its hits and its position")
		form, _ := formWith(first, searchOlder)
		require.NoError(t, dbs["US"].Exec("ALTER TABLE outbox RENAME TO away").Error)
		failed := lastOf(proceed(t, f, submit(t, f, form)))
		require.Regexp(t, "EU 2 messages match.*US Its matches are missing", pageText(failed))
		require.NoError(t, dbs["US"].Exec("ALTER TABLE away RENAME TO outbox").Error)
		form, _ = formWith(failed, searchOlder)
		require.Contains(t, pageText(lastOf(proceed(t, f, submit(t, f, form)))), "US 9 messages match")
	})
}

func TestOnlyThoseWhoSeeAllMessagesLearnTheOldest(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		_, short := open(t, Options{})
		h, long := open(t, Options{Authorize: onlyAcme})
		enqueue(t, short, 1, outbox.Message{Topic: "email", TenantID: "globex"})
		backdate(t, short, 100*day)
		spread(t, long, "gift", times(3, outbox.Message{Topic: "email", TenantID: "acme"})...)
		f, err := NewFleet(map[string]*gorm.DB{"EU": short, "US": long}, Options{Authorize: onlyAcme, Reveal: revealSlowly})
		require.NoError(t, err)
		for _, page := range []*html.Node{search(t, h, "gift", "tenant", "acme"), search(t, f, "gift", "tenant", "acme")} {
			require.Contains(t, pageText(page), "The search is complete")
			require.NotRegexp(t, "oldest stored|No messages are stored", pageText(page))
		}
		page := search(t, f, "gift", "tenant", "acme")
		form, _ := formWith(page, searchOlder)
		require.Equal(t, searchPosition{after: 1}.cursor(), form.Get("after:EU"), "the position has no time")
		require.Empty(t, attribute(withClass(page, "continue")[0], "data-percent"), "which would reveal it too")
	})
}

func TestASearchShowsHowMuchOfItsTimeItHasCovered(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealSlowly})
		spread(t, db, "gift", times(4, outbox.Message{Topic: "email"})...)
		exec(t, db, "UPDATE outbox SET created_at = "+shifted("'now'", "(id / 5000 * 10 - 50) || ' days'"))
		percent := func(pairs ...string) float64 {
			text := attribute(withClass(search(t, h, "gift", pairs...), "continue")[0], "data-percent")
			n, err := strconv.ParseFloat(text, 64)
			require.NoError(t, err)
			return n
		}
		require.InDelta(t, 25, percent(), 1, "ten of forty days")
		require.InDelta(t, 40, percent("from", iso(time.Now().Add(-25*day))), 1)
	})
}

func TestAStoppedSearchIsNotLogged(t *testing.T) {
	var log bytes.Buffer
	h, db := open(t, Options{Logger: newLog(&log)})
	ask := func(ctx context.Context) {
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/search", strings.NewReader("text=gift"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		h.ServeHTTP(httptest.NewRecorder(), r)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	ask(stopped)
	require.Empty(t, log.String())
	exec(t, db, "DROP TABLE outbox")
	ask(t.Context())
	require.Contains(t, log.String(), "dashboard query failed")
}

func TestPunctuationAroundASearchErasesNoMoreThanWasMeant(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Payload: "Order 48213 of Ana Lima (ana@example.com)"})
		enqueue(t, db, 1, outbox.Message{Topic: "letters", Recipient: "Ana Lima"})
		require.Equal(t, []string{"1"}, listed(search(t, h, "48213,")))
		require.Equal(t, []string{"2", "1"}, listed(search(t, h, "Ana  Lima")))
		require.Empty(t, listed(search(t, h, "ana@example.com,")))
		require.Empty(t, searchJSON(t, h, url.Values{"text": {"Ana  Lima"}})["records"], "without words")
	})
}
