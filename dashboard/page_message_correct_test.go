package dashboard

import (
	"bytes"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const correctPath = "/messages/1/correct"

var mistyped = outbox.Message{Topic: "email", TenantID: "acme", Recipient: "bob@gmial.com"}

func revealed(t *testing.T, db *gorm.DB, id int64) outbox.Record {
	t.Helper()
	r, err := outbox.Get(db, id, outbox.GetOptions{Reveal: true})
	require.NoError(t, err)
	return r
}

func correctionTo(t *testing.T, db *gorm.DB, recipient string) url.Values {
	return url.Values{"message_id": {revealed(t, db, 1).MessageID}, "recipient": {recipient}}
}

func TestACorrectionSendsOneMessage(t *testing.T) {
	for name, c := range map[string]struct {
		result error
		id     int64
	}{
		"rejected": {policy.Failure{Category: policy.CategoryNumber}, 1},
		"retrying": {errors.New("no such host"), 1},
		"sent":     {nil, 2},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			h, db := open(t, Options{Reveal: revealAll, Logger: newLog(&log)})
			enqueue(t, db, 1, mistyped)
			deliver(t, db, "email", "w", c.result)
			form := correctionTo(t, db, " bob@gmail.com\u200e")
			for range 2 { // the second click arrives after the delivery
				require.Equal(t, "./../messages/"+itoa(c.id), postForm(t, h, correctPath, form))
				deliver(t, db, "email", "w", nil)
			}
			require.Equal(t, map[outbox.Status]int{"sent": int(c.id)}, statuses(t, db))
			require.Equal(t, "bob@gmail.com", revealed(t, db, c.id).Recipient)

			form.Set("recipient", "eve@example.com") // from a tab that was open before
			require.Equal(t, http.StatusConflict, request(h, http.MethodPost, correctPath, form).Code)

			require.Len(t, getJSON(t, h, "/operations")["operations"], 1)
			require.Contains(t, log.String(), "action=correct topic=email tenant_id=acme corrected=1")
			require.NotContains(t, log.String()+pageText(get(t, h, "/operations/1")), "bob@")
		})
	}
}

func TestACorrectedMessageKeepsItsSchedule(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	m := mistyped
	m.Delay = week
	before := revealed(t, db, enqueue(t, db, 1, m))
	w := request(h, http.MethodPost, correctPath, correctionTo(t, db, "bob@gmail.com"), "Accept", "application/json")
	require.Equal(t, map[string]any{"id": 1.0}, decode(t, w))
	after := revealed(t, db, 1)
	require.Equal(t, "bob@gmail.com", after.Recipient)
	require.Equal(t, before.DueAt, after.DueAt)
}

func TestSomeMessagesCannotBeCorrected(t *testing.T) {
	for why, columns := range map[string]map[string]any{
		"suppressed": {"status": "rejected", "last_error_category": "suppressed"},
		"deleted":    {"status": "sent", "redacted_at": time.Now()},
		"cancelled":  {"status": "cancelled"},
		"replaced":   {"status": "rejected", "replaced_at": time.Now()},
		"expired":    {"status": "failed", "expires_at": time.Now().Add(-time.Hour)},
	} {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, mistyped)
		require.NoError(t, db.Table("outbox").Where("id = 1").Updates(columns).Error)
		before := revealed(t, db, 1)
		require.NotContains(t, pageText(get(t, h, "/messages/1")), "Correct and send")
		w := request(h, http.MethodPost, correctPath, correctionTo(t, db, "bob@gmail.com"), "Accept", "application/json")
		require.Equal(t, http.StatusConflict, w.Code)
		require.Contains(t, decode(t, w)["error"], why)
		require.Equal(t, before, revealed(t, db, 1))
	}
}

func TestAReplacedMessageSaysWhyItCannotBeRedriven(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, mistyped)
	dead := db.Table("outbox").Where("id = 1").Session(&gorm.Session{})
	require.NoError(t, dead.Updates(map[string]any{"status": "rejected", "dead_at": time.Now()}).Error)
	require.Contains(t, pageText(get(t, h, "/messages/1")), "Redrive…")
	require.NoError(t, dead.Update("replaced_at", time.Now()).Error)
	page := pageText(get(t, h, "/messages/1"))
	require.NotContains(t, page, "Redrive…")
	require.Regexp(t, "replaced by a newer message at .*so it cannot be redriven", page)
}

func TestARefusedCorrectionKeepsItsForm(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	enqueue(t, db, 1, mistyped)
	for recipient, problem := range map[string]string{
		" ": "Enter the correct recipient", "bob@gmial.com": "already has this recipient",
		"bob.gmail.com": "Enter one email address", "a@example.com, b@example.com": "Enter one email address",
	} {
		w := request(h, http.MethodPost, correctPath, correctionTo(t, db, recipient))
		require.Equal(t, http.StatusBadRequest, w.Code)
		require.Contains(t, w.Body.String(), problem)
		require.Contains(t, w.Body.String(), `name="recipient" value="`+recipient+`"`)
	}
	require.Equal(t, mistyped.Recipient, revealed(t, db, 1).Recipient)
}

func TestACorrectionNeedsItsVerbAndReveal(t *testing.T) {
	otherVerbs := func(_ *http.Request, a Action) error {
		switch a.Verb {
		case View, Pause, Redrive, Cancel, Purge:
			return nil
		}
		return errors.New("not listed")
	}
	for _, o := range []Options{{Authorize: otherVerbs, Reveal: revealAll}, {Authorize: everything}} {
		h, db := open(t, o)
		enqueue(t, db, 1, mistyped)
		require.NotContains(t, pageText(get(t, h, "/messages/1")), "Correct")
		w := request(h, http.MethodPost, correctPath, correctionTo(t, db, "eve@example.com"))
		require.Equal(t, http.StatusForbidden, w.Code)
		require.Equal(t, mistyped.Recipient, revealed(t, db, 1).Recipient)
	}
}

func TestACorrectionKeepsTheKindOfTheRecipient(t *testing.T) {
	for _, c := range []struct{ old, corrected, problem string }{
		{"+14155550199", "4155550100", "with its country code"},
		{"14155550199", "ana@example.com", "of the same kind as the old one"},
		{"14155550199", "4155550100", "a + and a country code"},
		{"48213", "ana@example.com", "of the same kind as the old one"},
		{"https://shop.invalid/hooks", "not a url", "Enter one URL"},
	} {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, outbox.Message{Topic: "any", Recipient: c.old})
		w := request(h, http.MethodPost, correctPath, correctionTo(t, db, c.corrected), "Accept", "application/json")
		require.Equal(t, http.StatusBadRequest, w.Code)
		require.Contains(t, decode(t, w)["error"], c.problem)
		require.Equal(t, c.corrected == "4155550100", strings.Contains(w.Body.String(), "phone"))
		require.Equal(t, c.old, revealed(t, db, 1).Recipient)
	}
}

func TestTheJSONHasTheCopiesOfACorrection(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	enqueue(t, db, 1, mistyped)
	deliver(t, db, "email", "w", nil)
	postForm(t, h, correctPath, correctionTo(t, db, "bob@gmail.com"))
	w := request(h, http.MethodPost, "/search", url.Values{"text": {mistyped.Recipient}}, "Accept", "application/json")
	require.Len(t, decode(t, w)["records"], 1)
	require.Len(t, decode(t, w)["copies"], 1)
	require.NotContains(t, w.Body.String(), "bob@")
	require.Equal(t, []any{2.0}, getJSON(t, h, "/redact?recipient_of=1")["spared"])
	require.Equal(t, 1.0, getJSON(t, h, "/redact?id=1")["other_addresses"])
}

func TestAMessageShowsARevisionThatIsNotInTheLog(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, mistyped)
	require.NotContains(t, pageText(get(t, h, "/messages/1")), "correction")
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Revise(tx, 1, outbox.Revision{Payload: 2})
		return err
	}))
	require.Contains(t, pageText(get(t, h, "/messages/1")), "A correction changed its recipient or payload.")
}

func TestACopyToAnotherSpellingSaysSo(t *testing.T) {
	for recipient, same := range map[string]bool{"Bob <BOB@gmial.com>": true, "bob@gmail.com": false} {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, mistyped)
		deliver(t, db, "email", "w", nil)
		postForm(t, h, correctPath, correctionTo(t, db, recipient))
		page := pageText(get(t, h, "/messages/2"))
		require.Equal(t, same, strings.Contains(page, "another spelling of the same address"), recipient)
	}
}

func TestAnErasureListsAPageOfItsCopiesWithTheWaitingOnesFirst(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	const n = pageSize + 10
	enqueue(t, db, n, mistyped)
	deliver(t, db, "email", "w", nil)
	_, err := outbox.SendAgain(db, outbox.RedriveOptions{
		Filter: outbox.Filter{Topic: "email", Recipient: mistyped.Recipient, Many: true}, NewRecipient: "bob@gmail.com",
	})
	require.NoError(t, err)
	exec(t, db, "UPDATE outbox SET status = 'sent', sent_at = created_at WHERE id > ?", n+1)
	q := url.Values{}
	for id := range int64(n) {
		q.Add("id", itoa(id+1))
	}
	answer := getJSON(t, h, "/redact?"+q.Encode())
	require.Subset(t, answer, map[string]any{"count": 2.0 * n, "other_addresses": 1.0 * n})
	require.Len(t, answer["others"], pageSize)
	require.Equal(t, map[string]any{"id": n + 1.0, "status": "pending"}, answer["others"].([]any)[0])
	require.Contains(t, pageText(get(t, h, "/redact?"+q.Encode())), "To another address (50 of 60)")
}
