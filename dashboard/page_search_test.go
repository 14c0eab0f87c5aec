package dashboard

import (
	"bytes"
	"net/http"
	"net/url"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestSearch(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		id := enqueue(t, db, 1, outbox.Message{
			Topic: "email", IdempotencyKey: "invoice:42", OrderingKey: "customer 7", Recipient: "ana@example.com",
		})
		enqueue(t, db, 3, outbox.Message{Topic: "email"})
		enqueue(t, db, 1, outbox.Message{
			Topic: "sms", IdempotencyKey: "routed#0971480afc7cb06b", OrderingKey: "copy#0971480afc7cb06b",
		})
		record, err := outbox.Get(db, id, outbox.GetOptions{})
		require.NoError(t, err)
		for text, want := range map[string]int{
			itoa(id): 1, " " + record.MessageID + " ": 1, "invoice:42": 1, "customer 7": 1,
			"ana@example.com": 0, "invoice": 0, "routed": 1, "copy": 1,
		} {
			w := request(h, http.MethodPost, "/search", url.Values{"text": {text}}, "Accept", "application/json")
			require.Equal(t, http.StatusOK, w.Code, w.Body)
			require.Len(t, decode(t, w)["records"], want, text)
		}
		w := request(h, http.MethodPost, "/search", url.Values{"text": {" "}})
		require.Equal(t, http.StatusBadRequest, w.Code)
		require.Contains(t, w.Body.String(), "Enter something to search for")
	})
}

// Who may not see the recipient of a message cannot find out by a search for it.
func TestASearchForARecipient(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		var log bytes.Buffer
		h, db := open(t, Options{
			Reveal: func(_ *http.Request, r outbox.Record) bool { return r.Topic != "salaries" },
			Logger: newLog(&log),
		})
		own := enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "ana@example.com"})
		enqueue(t, db, 1, outbox.Message{Topic: "salaries", Recipient: "ana@example.com"})
		form := url.Values{"text": {"ana@example.com"}}
		w := request(h, http.MethodPost, "/search", form, "Accept", "application/json")
		records := decode(t, w)["records"].([]any)
		require.Len(t, records, 1)
		require.EqualValues(t, own, records[0].(map[string]any)["id"])
		require.Empty(t, records[0].(map[string]any)["recipient"])
		require.Contains(t, log.String(), "searched=recipients")
		require.NotContains(t, log.String(), "ana")
		form.Set("topic", "salaries")
		w = request(h, http.MethodPost, "/search", form, "Accept", "application/json")
		require.Empty(t, decode(t, w)["records"])
	})
}

// The page of a message offers what can be done with it.
func TestActionsOnAMessage(t *testing.T) {
	h, db := open(t, Options{})
	id := enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "ana@example.com"})
	page := "/messages/" + itoa(id)
	do := func(button, path string, q url.Values) {
		t.Helper()
		require.Contains(t, pageText(get(t, h, page)), button)
		q.Set("id", itoa(id))
		form := preview(t, h, path, q)
		w := request(h, http.MethodPost, path, form)
		require.Equal(t, http.StatusSeeOther, w.Code, w.Body)
	}
	deliver(t, db, "email", "", policy.Failure{Category: policy.CategoryNetwork})
	do("Retry now…", "/redrive", url.Values{"status": {"pending"}})
	require.NotContains(t, pageText(get(t, h, page)), "Retry now…", "it is due")
	deliver(t, db, "email", "", nil)
	do("Send again…", "/send-again", url.Values{})
	text := pageText(get(t, h, page))
	require.Contains(t, text, "Sent again as")
	require.NotContains(t, text, "Send again…")
	do("Delete content…", "/redact", url.Values{})
	require.Contains(t, pageText(get(t, h, page)), "The recipient, the headers and the payload were deleted")
	do("Purge…", "/purge", url.Values{})
	require.Equal(t, map[outbox.Status]int{"cancelled": 1}, statuses(t, db), "the copy has lost its content")
}
