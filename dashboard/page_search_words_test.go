package dashboard

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

// search returns the page with the result of a search. The pairs are further fields of the form.
func search(t *testing.T, h http.Handler, text string, pairs ...string) *html.Node {
	t.Helper()
	form := url.Values{"text": {text}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	w := request(h, http.MethodPost, "/search", form)
	require.Equal(t, http.StatusOK, w.Code, w.Body)
	page, err := html.Parse(w.Body)
	require.NoError(t, err)
	return page
}

func searchJSON(t *testing.T, h http.Handler, form url.Values) map[string]any {
	t.Helper()
	w := request(h, http.MethodPost, "/search", form, "Accept", "application/json")
	require.Equal(t, http.StatusOK, w.Code, w.Body)
	return decode(t, w)
}

func redacted(t *testing.T, db *gorm.DB) (ids []int64) {
	t.Helper()
	require.NoError(t, db.Table("outbox").Where("redacted_at IS NOT NULL").Order("id").Pluck("id", &ids).Error)
	return ids
}

func TestDeletingWhatAWordFoundSparesTheRecipientsOtherMessages(t *testing.T) {
	const ana = "ana@example.com"
	for name, c := range map[string]struct {
		text, externalID string
		message          outbox.Message
	}{
		"idempotency key":       {"48213", "", outbox.Message{IdempotencyKey: "order:48213:confirmation"}},
		"ordering key":          {"48213", "", outbox.Message{OrderingKey: "order:48213"}},
		"payload":               {"48213", "", outbox.Message{Payload: map[string]int{"order": 48213}}},
		"address in a payload":  {"bob@example.com", "", outbox.Message{Payload: "from bob@example.com"}},
		"provider ID":           {"re_77", "re_77", outbox.Message{}},
		"a hidden provider ID":  {"wamid.77", "wamid.77", outbox.Message{}},
		"another record's ID":   {"2", "", outbox.Message{IdempotencyKey: "order:2"}},
		"a part of the address": {"ana", "", outbox.Message{Payload: "Dear Ana"}},
	} {
		t.Run(name, func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				h, db := open(t, Options{Reveal: revealAll})
				enqueue(t, db, 3, outbox.Message{Topic: "email", Recipient: ana})
				c.message.Topic, c.message.Recipient = "email", ana
				id := enqueue(t, db, 1, c.message)
				require.NoError(t, db.Exec("UPDATE outbox SET external_id = ? WHERE id = ?", c.externalID, id).Error)
				backdate(t, db, time.Minute)

				require.NotContains(t, pageText(search(t, h, c.text)), "all messages to this recipient")
				actOnFound(t, h, c.text, "/redact")

				require.Equal(t, []int64{id}, redacted(t, db))
			})
		})
	}
}

// The newest match is a message to somebody else that quotes the address.
func TestDeletingARecipientSparesThoseWhoAreToldAboutThem(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 2, outbox.Message{Topic: "email", Recipient: "Ana <Ana@example.com>"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "sales@example.com"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "sales@example.com", Payload: "ana@example.com"})
		backdate(t, db, time.Minute)
		require.Contains(t, pageText(search(t, h, "ana@example.com")), "all messages to this recipient, and no others")
		actOnFound(t, h, "ana@example.com", "/redact")
		require.Equal(t, []int64{1, 2}, redacted(t, db))
	})
}

func TestASearchSaysWhatMatched(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:3:confirmation"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Payload: "Order #3, SECRET"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:13:confirmation"})
		page := search(t, h, "3")
		matches, unrelated, _ := strings.Cut(pageText(page), "The record with this ID")
		require.Contains(t, matches, "2 messages match.")
		require.Contains(t, matches, "order:3:confirmation 1 Matched: idempotency key")
		require.Contains(t, matches, "2 Matched: payload")
		require.Contains(t, unrelated, "order:13:confirmation 3 Matched: record ID")
		require.NotContains(t, unrelated, "Send again")
		require.NotContains(t, pageText(page), "SECRET")
		require.Equal(t, []string{"2", "1"}, listed(page))
		var box string
		for n := range page.Descendants() {
			if attribute(n, "name") == "text" {
				box = attribute(n, "value")
			}
		}
		require.Equal(t, "3", box)
		require.Contains(t, pageText(search(t, h, "2")), "Only the record’s own ID matches")
	})
}

func TestASearchCanBeNarrowed(t *testing.T) { withoutHurry(t, testNarrowedSearch) }

func testNarrowedSearch(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme", OrderingKey: "order:77"})
	backdate(t, db, 2*day)
	enqueue(t, db, 60, outbox.Message{Topic: "sms", TenantID: "globex", OrderingKey: "order:77"})
	yesterday := iso(time.Now().Add(-day))
	for _, pair := range [][]string{{"topic", "email"}, {"tenant", "acme"}, {"to", yesterday}} {
		require.Contains(t, pageText(search(t, h, "77", pair...)), "1 message matches.", pair)
	}
	page := search(t, h, "77", "from", yesterday)
	require.Contains(t, pageText(page), "60 messages match.")
	next := hiddenFields(page)
	page = search(t, h, next.Get("text"), "after", next.Get("after"), "from", next.Get("from"))
	require.Contains(t, pageText(page), "10 more messages match.")
}

func TestAScriptFindsWordsOnlyIfItAsks(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:77:paid", Payload: 77})
		form := url.Values{"text": {"77"}}
		plain := searchJSON(t, h, form)
		require.Equal(t, []string{"next", "partial", "records"}, keys(plain))
		require.Empty(t, plain["records"])
		form.Set("words", "1")
		found := searchJSON(t, h, form)
		require.Equal(t, map[string]any{"1": []any{"idempotency_key", "payload"}}, found["matches"])
		require.EqualValues(t, 1, found["total"])
		require.NotContains(t, keys(found["records"].([]any)[0]), "payload")

		fleet, eu, _ := openFleet(t, everything)
		enqueue(t, eu, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:77:paid"})
		require.Contains(t, pageText(search(t, fleet, "77")), "EU 1 message matches.")
		require.Contains(t, pageText(get(t, fleet, "/messages")), "EU 4 messages match.")
		require.NotContains(t, fmt.Sprint(searchJSON(t, fleet, url.Values{"text": {"77"}})), "order:77")
		require.Contains(t, fmt.Sprint(searchJSON(t, fleet, form)), "order:77")
	})
}

// Whether the hidden messages have the text or another one, the responses are the same.
func TestASearchTellsNothingAboutHiddenData(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		var log bytes.Buffer
		h, db := open(t, Options{
			Reveal: func(_ *http.Request, r outbox.Record) bool {
				require.Empty(t, r.Payload)
				require.Empty(t, r.Recipient)
				return r.Topic != "salaries"
			},
			Logger: newLog(&log),
		})
		const text = "wamid.SECRET"
		enqueue(t, db, 1, outbox.Message{Topic: "salaries", IdempotencyKey: text + ":paid"})
		enqueue(t, db, 2, outbox.Message{Topic: "email", Payload: text})
		enqueue(t, db, 2*pageSize, outbox.Message{Topic: "salaries"})
		backdate(t, db, 20*day) // so that the ages on the page stay the same
		responses := func(hidden string) (all []string) {
			require.NoError(t, db.Exec("UPDATE outbox SET payload = json_quote(?1), recipient = ?1, "+
				"external_id = ?1 WHERE topic = 'salaries'", hidden).Error)
			for _, form := range []url.Values{
				{"text": {text}}, {"text": {text}, "words": {"1"}}, {"text": {text}, "topic": {"salaries"}},
			} {
				for _, accept := range []string{"text/html", "application/json"} {
					all = append(all, request(h, http.MethodPost, "/search", form, "Accept", accept).Body.String())
				}
			}
			return all
		}
		with := responses(text)
		require.Equal(t, responses("wamid.OTHER"), with)
		require.Contains(t, with[0], "3 messages match.")
		require.NotRegexp(t, `(href|action)="[^"]*SECRET`, with[0])
		require.Contains(t, log.String(), "searched=recipients,payloads")
		require.NotContains(t, log.String(), "SECRET")
	})
}

func TestWithoutRevealASearchSkipsPrivateData(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		var log bytes.Buffer
		h, db := open(t, Options{Logger: newLog(&log)})
		enqueue(t, db, 2, outbox.Message{Topic: "whatsapp", Payload: "wamid.7"})
		require.NoError(t, db.Exec("UPDATE outbox SET external_id = CASE id WHEN 1 THEN 'wamid.7' ELSE 're_7' END").Error)
		require.Contains(t, pageText(search(t, h, "wamid.7")), "Recipients and payloads were not searched")
		require.Contains(t, pageText(search(t, h, "re_7")), "Matched: provider ID")
		require.Empty(t, log.String())
	})
}

func TestAListShowsKeysAndCounts(t *testing.T) { withoutHurry(t, testKeysAndCounts) }

func testKeysAndCounts(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1100, outbox.Message{Topic: "sms", OrderingKey: "customer:7"})
	enqueue(t, db, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:1"})
	for path, want := range map[string]string{
		"/messages":                          "At least 1,000 messages match.",
		"/messages?topic=sms":                "1,100 messages match.",
		"/messages?topic=email":              "1 message matches.",
		"/messages?status=pending&topic=sms": "1,100 messages match.",
		"/messages?topic=sms&search=all":     "At least 51 messages match.",
	} {
		require.Contains(t, pageText(get(t, h, path)), want, path)
	}
	require.Contains(t, pageText(get(t, h, "/messages")), "email order:1 1101")
	require.Contains(t, pageText(get(t, h, "/messages")), "sms customer:7 1100")
	require.EqualValues(t, 1100, getJSON(t, h, "/messages?topic=sms&count=1")["total"])
}

func TestACountNeverFailsAPage(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 60, outbox.Message{Topic: "sms"})
		failCounts := func(tx *gorm.DB) {
			if strings.Contains(tx.Statement.SQL.String(), "count(*) FROM first") {
				_ = tx.AddError(gorm.ErrInvalidData)
			}
		}
		require.NoError(t, dbconn.Session(t.Context(), db).Callback().Row().Before("gorm:row").Register("fail", failCounts))
		require.Contains(t, pageText(get(t, h, "/messages?topic=sms")), "At least 50 messages match.")
	})
}
