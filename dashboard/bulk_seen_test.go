package dashboard

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

const nina, nena = "nina@example.com", "nena@example.com"

// ninasMessages returns a dashboard in which record 1 was sent to Nina, and record 2 is scheduled.
func ninasMessages(t *testing.T) (*Handler, *gorm.DB) {
	t.Helper()
	h, db := open(t, Options{Reveal: revealAll})
	enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: nina})
	deliver(t, db, "email", "w", nil)
	enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: nina, Delay: time.Hour})
	return h, db
}

func correctTo(t *testing.T, h *Handler, id int64, recipient string) {
	t.Helper()
	postForm(t, h, "/messages/"+itoa(id)+"/correct",
		url.Values{"message_id": {revealed(t, h.db, id).MessageID}, "recipient": {recipient}})
}

// ticking returns what the button for a path sends from a list in which a record is ticked.
func ticking(page *html.Node, path string, id int64) url.Values {
	q := press(page, path)
	q.Set("id", itoa(id))
	return q
}

// queryOfLink returns the query of the link on a page that leads to a path.
func queryOfLink(t *testing.T, page *html.Node, path string) url.Values {
	t.Helper()
	for n := range page.Descendants() {
		if _, query, found := strings.Cut(attribute(n, "href"), path+"?"); found {
			q, err := url.ParseQuery(query)
			require.NoError(t, err)
			return q
		}
	}
	require.FailNow(t, "no such link", path)
	return nil
}

// waysToName return the query with which each kind of page leads to an action on one record.
var waysToName = map[string]func(t *testing.T, h *Handler, path string, id int64) url.Values{
	"ticked in a search": func(t *testing.T, h *Handler, path string, id int64) url.Values {
		return ticking(search(t, h, revealed(t, h.db, id).Recipient), path, id)
	},
	"ticked in a list": func(t *testing.T, h *Handler, path string, id int64) url.Values {
		return ticking(get(t, h, "/messages"), path, id)
	},
	"its own button": func(t *testing.T, h *Handler, path string, id int64) url.Values {
		return queryOfLink(t, answered(t, h, http.StatusOK, "/messages/"+itoa(id)+"/reveal", nil), path)
	},
}

func requireRefused(t *testing.T, h *Handler, method, path string, q url.Values) {
	t.Helper()
	if method == http.MethodGet {
		path, q = path+"?"+q.Encode(), nil
	}
	w := request(h, method, path, q)
	require.Equal(t, http.StatusConflict, w.Code, "%s %s", method, path)
	require.Contains(t, w.Body.String(), errCorrected.text)
}

func TestAnActionIsRefusedIfAMessageThatItNamesHasBeenCorrected(t *testing.T) {
	for _, c := range []struct {
		path string
		id   int64
	}{{"/cancel", 2}, {"/redact", 2}, {"/redact", 1}, {"/purge", 1}} {
		for name, way := range waysToName {
			t.Run(c.path[1:]+" "+itoa(c.id)+" "+name, func(t *testing.T) {
				withoutHurry(t, func(t *testing.T) {
					h, db := ninasMessages(t)
					q := way(t, h, c.path, c.id)
					form := preview(t, h, c.path, q)
					correctTo(t, h, c.id, nena)
					stored, before := recipients(t, db), statuses(t, db)

					requireRefused(t, h, http.MethodGet, c.path, q)
					requireRefused(t, h, http.MethodPost, c.path, form)
					require.Equal(t, stored, recipients(t, db))
					require.Equal(t, before, statuses(t, db))

					// A page that knows of the correction may take the message.
					postForm(t, h, c.path, preview(t, h, c.path, way(t, h, c.path, c.id)))
					require.NotZero(t, operationsOf(t, db)[0])
				})
			})
		}
	}
}

func TestASecondCorrectionIsNoticedToo(t *testing.T) {
	h, _ := ninasMessages(t)
	correctTo(t, h, 2, nena)
	form := preview(t, h, "/cancel", url.Values{"id": {"2"}})
	require.Regexp(t, `^2\.v[0-9a-f]{8}$`, form.Get("seen"))
	correctTo(t, h, 2, nina)
	requireRefused(t, h, http.MethodPost, "/cancel", form)
}

func TestTheCorrectionOfAnotherListedMessageRefusesNothing(t *testing.T) {
	h, db := ninasMessages(t)
	q := ticking(get(t, h, "/messages"), "/redact", 1)
	correctTo(t, h, 2, nena)
	postForm(t, h, "/redact", preview(t, h, "/redact", q))
	require.Equal(t, []string{"", nena}, recipients(t, db))
}

// A redaction follows the links between originals and copies, so those count as named too.
func TestARedactionIsRefusedIfItWouldReachANewCopy(t *testing.T) {
	sendAgain := func(t *testing.T, db *gorm.DB) {
		_, err := outbox.SendAgain(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{1}}})
		require.NoError(t, err)
	}
	for name, c := range map[string]struct {
		q         url.Values
		before    func(t *testing.T, db *gorm.DB)
		corrected int64
	}{
		"by recipient":            {url.Values{"recipient_of": {"2"}}, func(*testing.T, *gorm.DB) {}, 1},
		"its copy is corrected":   {url.Values{"id": {"1"}}, sendAgain, 3},
		"by recipient, with copy": {url.Values{"recipient_of": {"2"}}, sendAgain, 3},
		"its copy is copied": {url.Values{"id": {"1"}}, func(t *testing.T, db *gorm.DB) {
			sendAgain(t, db)
			deliver(t, db, "email", "w", nil)
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			h, db := ninasMessages(t)
			c.before(t, db)
			form := preview(t, h, "/redact", c.q)
			correctTo(t, h, c.corrected, nena)
			deliver(t, db, "email", "w", nil)

			requireRefused(t, h, http.MethodPost, "/redact", form)
			require.Empty(t, redacted(t, db))
			postForm(t, h, "/redact", preview(t, h, "/redact", c.q))
			require.Contains(t, redacted(t, db), int64(1))
		})
	}
}

func TestADeliveryInTheMeantimeRefusesNothing(t *testing.T) {
	for _, q := range []url.Values{{"id": {"1"}}, {"id": {"3"}}, {"recipient_of": {"2"}}} {
		for _, status := range []outbox.Status{outbox.StatusPending, outbox.StatusProcessing} {
			h, db := ninasMessages(t)
			correctTo(t, h, 1, nena)
			exec(t, db, "UPDATE outbox SET status = ? WHERE id = 3", status)
			form := preview(t, h, "/redact", q)
			exec(t, db, "UPDATE outbox SET status = 'pending' WHERE id = 3")
			deliver(t, db, "email", "w", nil)
			postForm(t, h, "/redact", form)
			require.NotEmpty(t, redacted(t, db), "%v %s", q, status)
		}
	}
}

func TestTheLinksOfAConfirmationKeepWhatWasSeen(t *testing.T) {
	t.Run("Pause first", func(t *testing.T) {
		h, _ := ninasMessages(t)
		pause := queryOfLink(t, get(t, h, "/cancel?id=2&topic=email"), "/pause")
		correctTo(t, h, 2, nena)
		back, err := url.Parse(postForm(t, h, "/pause", pause))
		require.NoError(t, err)
		requireRefused(t, h, http.MethodGet, back.Path, back.Query())
	})
	t.Run("Tick all listed messages", func(t *testing.T) {
		withoutHurry(t, func(t *testing.T) {
			h, db := ninasMessages(t)
			enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: nina})
			exec(t, db, "UPDATE outbox SET status = 'rejected', dead_at = created_at WHERE id = 3")
			all := linkTo(t, h, "/cancel?"+press(search(t, h, nina), "/cancel").Encode(), "Tick all listed messages")
			get(t, h, all)
			correctTo(t, h, 3, nena)
			require.Equal(t, http.StatusConflict, request(h, http.MethodGet, all, nil).Code)
		})
	})
	t.Run("another age", func(t *testing.T) {
		withoutHurry(t, func(t *testing.T) {
			h, _ := ninasMessages(t)
			q := queryOfLink(t, get(t, h, "/purge?"+press(search(t, h, nina), "/purge").Encode()), "/purge")
			correctTo(t, h, 2, nena)
			requireRefused(t, h, http.MethodGet, "/purge", q)
		})
	})
}

// The actions of a list by IDs take all of these, even if it does not show them.
func TestAListKnowsOfTheNamedMessagesOnItsOtherPages(t *testing.T) {
	h, db := ninasMessages(t)
	correctTo(t, h, 2, nena)
	ids := url.Values{}
	for id := range enqueue(t, db, pageSize, outbox.Message{Topic: "email", Delay: time.Minute}) {
		ids.Add("id", itoa(id+1))
	}
	page := get(t, h, "/messages?"+ids.Encode())
	for n := range page.Descendants() {
		require.NotEqual(t, "./messages/2", attribute(n, "href"))
	}
	ids.Set("seen", hiddenFields(page).Get("seen"))
	form := preview(t, h, "/cancel", ids)
	correctTo(t, h, 2, nina)
	requireRefused(t, h, http.MethodPost, "/cancel", form)
}

func TestAScriptIsProtectedIfItPostsBackWhatWasSeen(t *testing.T) {
	for _, selection := range []string{"id=2", "recipient_of=2"} {
		h, db := ninasMessages(t)
		answer := getJSON(t, h, "/redact?"+selection)
		form := url.Values{"count": {itoa(int64(answer["count"].(float64)))}, "until": {answer["until"].(string)}}
		for name, values := range answer["filter"].(map[string]any) {
			form.Set(name, values.([]any)[0].(string))
		}
		correctTo(t, h, 2, nena)
		post := func() int { return request(h, http.MethodPost, "/redact", form, "Accept", "application/json").Code }
		require.Equal(t, http.StatusConflict, post())
		form.Del("seen")
		require.Equal(t, http.StatusOK, post())
		require.Equal(t, []int64{2}, redacted(t, db))
	}
}

func TestTheLongestLinkFitsThroughAProxy(t *testing.T) {
	q, copies := url.Values{}, make([]outbox.Record, maxLinked)
	for i := range copies {
		id := int64(100_000_000 + i)
		copies[i] = outbox.Record{ID: id, Replaces: &id}
		q.Add("id", itoa(id))
	}
	q.Set("seen", seenOf(copies...))
	pauseFirst := url.Values{"cancel": {q.Encode()}}
	require.Less(t, len(pauseFirst.Encode()), 7500)
}
