package dashboard

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The tests in this file check that an action takes only what its page has shown.

// recipients returns the recipient of each record, which is empty after a redaction.
func recipients(t *testing.T, db *gorm.DB) (all []string) {
	t.Helper()
	require.NoError(t, db.Table("outbox").Order("id").Pluck("recipient", &all).Error)
	return all
}

func TestAnErasureIsRefusedIfItsRecipientHasBeenCorrected(t *testing.T) {
	const ana, anna = "ana@example.com", "anna@example.com"
	for _, path := range []string{"/redact", "/purge"} {
		t.Run(path[1:], func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				h, db := open(t, Options{Reveal: revealAll})
				for _, recipient := range []string{anna, ana, ana} {
					enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: recipient})
				}
				deliver(t, db, "email", "w", errTest)
				q := press(search(t, h, ana), path)
				require.NotContains(t, q.Encode(), "example")
				q.Set("with_dead", "1")
				fromSearch := preview(t, h, path, q)
				fromID := preview(t, h, path, url.Values{"recipient_of": {"3"}, "with_dead": {"1"}})
				postForm(t, h, "/messages/3/correct",
					url.Values{"message_id": {revealed(t, db, 3).MessageID}, "recipient": {anna}})

				require.Equal(t, http.StatusConflict, request(h, http.MethodGet, path+"?"+q.Encode(), nil).Code)
				for _, form := range []url.Values{fromSearch, fromID} {
					page := answered(t, h, http.StatusConflict, path, form)
					require.Contains(t, pageText(page), "has been corrected in the meantime. Search again.")
				}
				require.Equal(t, []string{anna, ana, anna}, recipients(t, db))

				fromID.Set("recipient_of", "2") // as a script posts it
				postForm(t, h, path, fromID)
				require.NotContains(t, recipients(t, db), ana)
				require.Equal(t, anna, revealed(t, db, 1).Recipient)
			})
		})
	}
}

func TestAnErasureTakesEverySpellingThatItsSearchListed(t *testing.T) {
	const number, other = "+491605550202", "+491605550203"
	for _, c := range []struct {
		text   string
		stored []string // the last one is listed first
		left   []string
	}{
		{number, []string{other, "49 160 5550202", number, "491605550202"}, []string{other, "", "", ""}},
		{number, []string{"49 160 5550202", "(+49) 160 5550202"}, []string{"", ""}},
		{"1234567", []string{"12/34567", "1234567"}, []string{"12/34567", ""}}, // may be the IDs of two users
		{"+ana@example.com", []string{"++ana@example.com", "+ana@example.com"}, []string{"++ana@example.com", ""}},
	} {
		withoutHurry(t, func(t *testing.T) {
			h, db := open(t, Options{Reveal: revealAll})
			for _, recipient := range c.stored {
				enqueue(t, db, 1, outbox.Message{Topic: "whatsapp", Recipient: recipient})
			}
			actOnFound(t, h, c.text, "/redact")
			require.Equal(t, c.left, recipients(t, db), c.text)
		})
	}
}

func TestACorrectionIsRefusedIfItsFormDescribesAnotherStatus(t *testing.T) {
	for name, c := range map[string]struct {
		shown  outbox.Status
		result error
		help   string
	}{
		"waiting, then sent":     {outbox.StatusPending, nil, "The original was sent"},
		"waiting, then rejected": {outbox.StatusPending, errTest, "The message goes to the new recipient"},
		"in flight, then sent":   {outbox.StatusProcessing, nil, "The original was sent"},
	} {
		t.Run(name, func(t *testing.T) {
			h, db := open(t, Options{Reveal: revealAll})
			enqueue(t, db, 1, outbox.Message{Topic: "prices", OrderingKey: "sku:7", Recipient: "bob@gmial.com"})
			exec(t, db, "UPDATE outbox SET status = ?", c.shown)
			form := asOpened(get(t, h, "/messages/1"))
			form.Set("recipient", "bob@gmail.com")
			exec(t, db, "UPDATE outbox SET status = 'pending'")
			deliver(t, db, "prices", "w", c.result)

			page := answered(t, h, http.StatusConflict, correctPath, form)
			require.Equal(t, []string{"bob@gmial.com"}, recipients(t, db))
			require.Regexp(t, "Nothing was changed.*"+c.help+".*may replace newer data", pageText(page))
			postForm(t, h, correctPath, asOpened(page))
			require.Contains(t, recipients(t, db), "bob@gmail.com")
		})
	}
}

func TestACorrectionWithoutAnOrderingKeyIsRefusedOnlyIfTheMessageWasSent(t *testing.T) {
	for result, status := range map[error]int{nil: http.StatusConflict, errTest: http.StatusSeeOther} {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "bob@gmial.com"})
		form := asOpened(get(t, h, "/messages/1"))
		form.Set("recipient", "bob@gmail.com")
		deliver(t, db, "email", "w", result)

		require.Equal(t, status, request(h, http.MethodPost, correctPath, form).Code)
	}
}

func TestARespellingDoesNotResendAMessageThatMayHaveArrived(t *testing.T) {
	const inDoubt, refused = "status = 'failed', unknown_since = created_at", http.StatusBadRequest
	for _, c := range []struct {
		state, recipient string
		status           int
	}{
		{inDoubt, "Bob@Example.com", refused},
		{inDoubt, "Bob <bob@example.com>", refused},
		{inDoubt, "rob@example.com", http.StatusSeeOther},
		{"status = 'failed'", "Bob@Example.com", http.StatusSeeOther},
	} {
		h, db := open(t, Options{Reveal: revealAll})
		enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "bob@example.com"})
		exec(t, db, "UPDATE outbox SET dead_at = created_at, "+c.state)

		w := request(h, http.MethodPost, correctPath, correctionTo(t, db, c.recipient))
		require.Equal(t, c.status, w.Code, c)
		require.Equal(t, c.status == refused, revealed(t, db, 1).Status == outbox.StatusFailed, c)
	}
}

func TestAnIncompleteErasureSparesAMessageThatIsNowSomebodyElses(t *testing.T) {
	h, db := ninasMessages(t)
	form := preview(t, h, "/redact", url.Values{"recipient_of": {"1"}})
	correctTo(t, h, 2, nena)

	text := pageText(get(t, h, postForm(t, h, "/redact", form)))
	require.Regexp(t, "1 of 2 messages.*unless the message has been corrected and is now somebody else's", text)
	require.Equal(t, []string{"", nena}, recipients(t, db))
}
