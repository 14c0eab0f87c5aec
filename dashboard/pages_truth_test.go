package dashboard

import (
	"context"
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

// decide lets a Before defer or suppress the due messages of a topic.
func decide(t *testing.T, db *gorm.DB, topic string, d outbox.Decision) {
	t.Helper()
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{topic: {
		Transport: outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", errTest }),
		Before:    func(context.Context, outbox.Delivery) outbox.Decision { return d },
	}}})
	require.NoError(t, err)
	require.Zero(t, p.ProcessAll(t.Context()).Errors)
}

func TestAnErrorTextIsPrivateData(t *testing.T) {
	const answer = "550 eve@example.com: no such user"
	allowed := false
	h, db := open(t, Options{Reveal: func(_ *http.Request, r outbox.Record) bool {
		require.Nil(t, r.LastErrorText)
		return allowed
	}})
	reject(t, db, 1)
	enqueue(t, db, 1, outbox.Message{Topic: "email", IdempotencyKey: "order:7"})
	exec(t, db, "UPDATE outbox SET attempts = 1, last_error_category = 'unknown', last_error_code = NULL, last_error_text = ?", answer)
	backdate(t, db, time.Hour) // the overview explains the late message
	for _, allowed = range []bool{false, true} {
		for _, accept := range []string{"text/html", "application/json"} {
			for _, path := range append(pages(h, 1, url.Values{"topic": {"email"}}), "/messages/2", "/redrive?id=1") {
				body := request(h, http.MethodGet, path, nil, "Accept", accept).Body.String()
				require.NotContains(t, body, "no such user", path)
				require.NotContains(t, body, "ErrorText", path)
			}
			found := request(h, http.MethodPost, "/search", url.Values{"text": {"order:7"}}, "Accept", accept).Body.String()
			require.Contains(t, found, "order:7")
			require.NotContains(t, found, "no such user")
			revealed := request(h, http.MethodPost, "/messages/1/reveal", nil, "Accept", accept)
			if allowed {
				require.Contains(t, revealed.Body.String(), answer)
			} else {
				require.Equal(t, http.StatusForbidden, revealed.Code)
			}
		}
	}
	require.Contains(t, getJSON(t, h, "/")["why"], "last error: unknown")
	require.Contains(t, pageText(get(t, h, "/messages/1")), "the payload and the error text are hidden")
}

func TestRetryNowSendsWhatWaitsForItsTurn(t *testing.T) {
	h, db := open(t, Options{})
	for range 3 { // one after another, because a redrive follows the order in which they died
		reject(t, db, 1)
	}
	enqueue(t, db, 3, outbox.Message{Topic: "email"})
	deliver(t, db, "email", "w", nil)
	enqueue(t, db, 1, outbox.Message{Topic: "email"})
	decide(t, db, "email", outbox.Decision{Until: time.Now().Add(time.Hour)})
	enqueue(t, db, 1, outbox.Message{Topic: "email", Delay: time.Hour})
	slowly := outbox.RedriveOptions{Filter: outbox.Filter{Topic: "email", Many: true}, Rate: 0.001}
	_, err := outbox.Redrive(db, slowly)
	require.NoError(t, err)
	_, err = outbox.SendAgain(db, slowly)
	require.NoError(t, err)
	deliver(t, db, "email", "w", nil) // the first of each
	require.Equal(t, 6, withStatus(t, db, outbox.StatusPending))
	for id, offered := range map[string]bool{"3": true, "7": false, "8": false, "11": true} {
		require.Equal(t, offered, getJSON(t, h, "/redrive?status=pending&id="+id)["count"] == 1.0, id)
		require.Equal(t, offered, strings.Contains(pageText(get(t, h, "/messages/"+id)), "Retry now…"), id)
	}

	visit(t, h, "/messages?status=pending").press("Retry all now…", "Retry now")
	deliver(t, db, "email", "w", nil)
	require.ElementsMatch(t, []string{"7", "8"}, listed(get(t, h, "/messages?status=pending")))
}

func TestMessagesThatExpireAfterARedriveAreNotBlamedOnTheOldError(t *testing.T) {
	for _, redriven := range []bool{true, false} {
		h, db := open(t, Options{})
		m, want := outbox.Message{Topic: "sms"}, "network / 503"
		if redriven {
			m.MaxAttempts, want = 1, "expired before any attempt"
		}
		enqueue(t, db, 12, m)
		deliver(t, db, "sms", "w", policy.Failure{Category: policy.CategoryNetwork, Code: "503"})
		_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{All: true}})
		require.NoError(t, err)
		exec(t, db, "UPDATE outbox SET expires_at = created_at, due_at = created_at")
		deliver(t, db, "sms", "w", nil)
		require.Equal(t, 12, withStatus(t, db, outbox.StatusExpired))
		require.Contains(t, pageText(get(t, h, "/")), "expired in the last hour; most common cause: "+want)
		for _, path := range []string{"/failures?last=hour", "/topic?topic=sms", "/messages/1"} {
			require.Equal(t, redriven, strings.Contains(pageText(get(t, h, path)), "expired before any attempt"), path)
		}
		require.Equal(t, !redriven, strings.Contains(pageText(get(t, h, "/failures?last=hour")), "/ 503"))
	}
}

func TestAnErasedMessageWasNotCancelled(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 1)
	enqueue(t, db, 2, outbox.Message{Topic: "email"})
	_, err := outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{IDs: []int64{3}}})
	require.NoError(t, err)
	backdate(t, db, time.Hour)
	_, err = outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{IDs: []int64{1, 2, 3}}})
	require.NoError(t, err)
	for _, id := range []int64{1, 2} {
		path := "/messages/" + itoa(id)
		require.Contains(t, getJSON(t, h, path)["explanation"], "was erased at "+iso(*revealed(t, db, id).RedactedAt))
		require.NotRegexp(t, "[Cc]ancelled", pageText(get(t, h, path)))
		require.Contains(t, pageText(get(t, h, "/messages?id="+itoa(id))), "Erased")
	}
	require.Contains(t, getJSON(t, h, "/messages/3")["explanation"], "was cancelled at")
}

func TestResumingSaysWhatIsStillPaused(t *testing.T) {
	h, db := open(t, Options{})
	for _, lane := range []outbox.Lane{{Topic: "email"}, {Topic: "email", Type: "sale"}, {Topic: "sms"}} {
		require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
	}
	page := pageText(get(t, h, "/resume?topic=email&type=sale"))
	require.Contains(t, page, "but its messages still wait. The topic email is still paused until it is resumed.")
	require.NotContains(t, page, "delivered again")
	require.Contains(t, pageText(get(t, h, "/resume?topic=email")),
		"except for what is still paused. The type sale in topic email is still paused")
	require.NotContains(t, pageText(get(t, h, "/resume?topic=sms")), "still")

	idle := get(t, h, "/resume?topic=push")
	require.Contains(t, pageText(idle), "nothing to resume")
	postForm(t, h, "/resume", asOpened(idle))
	require.Empty(t, getJSON(t, h, "/operations")["operations"])
}

func TestRemovingALimitThatDoesNotExist(t *testing.T) {
	h, _ := open(t, Options{})
	form := asOpened(get(t, h, "/rate?topic=email&tenant=acme"))
	require.Contains(t, pageText(answered(t, h, http.StatusConflict, "/rate", form)), "this tenant has no limit")
	require.Equal(t, http.StatusOK, request(h, http.MethodPost, "/rate",
		url.Values{"topic": {"email"}, "tenant": {"acme"}}, "Accept", "application/json").Code)
	require.Empty(t, getJSON(t, h, "/operations")["operations"])
}

func TestASuppressedMessageIsNotBothOfferedAndForbidden(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	enqueue(t, db, 1, outbox.Message{Topic: "prices", OrderingKey: "sku:7"})
	decide(t, db, "prices", outbox.Decision{Drop: true})
	page := pageText(get(t, h, "/messages/1"))
	require.Contains(t, page, "Redrive…")
	require.NotContains(t, page, "must not be sent")

	enqueue(t, db, 1, outbox.Message{Topic: "prices", OrderingKey: "sku:7", Replace: true})
	page = pageText(get(t, h, "/messages/1"))
	require.NotContains(t, page, "Redrive…")
	require.Contains(t, page, "replaced by a newer one, so it must not be sent")
}

func TestSuppressedMessagesWithAnOrderingKeyAreNoFailures(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 30, outbox.Message{Topic: "prices", OrderingKey: "sku:7"})
	decide(t, db, "prices", outbox.Decision{Drop: true})
	require.Equal(t, 30, withStatus(t, db, outbox.StatusRejected))
	enqueue(t, db, 1, outbox.Message{Topic: "prices"})
	deliver(t, db, "prices", "w", nil)
	require.Contains(t, pageText(get(t, h, "/")), "Nothing. All messages are on time.")
	require.Contains(t, pageText(get(t, h, "/topic?topic=prices")), "Dead0")
	require.Contains(t, pageText(get(t, h, "/failures")), "No failures")
	period := get(t, h, "/failures?last=hour&long=1")
	require.True(t, green(period), pageText(period))
	require.Equal(t, 0.0, getJSON(t, h, "/redrive")["count"])
}

func TestAMessageThatArrivedAlthoughItWasCancelledIsNotSentAgain(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	enqueue(t, db, 1, mistyped)
	deliver(t, db, "email", "w", nil)
	exec(t, db, "UPDATE outbox SET cancelled_at = created_at")
	page := pageText(get(t, h, "/messages/1"))
	for _, offer := range []string{"Send again…", "Correct the recipient…", "Correct and send"} {
		require.NotContains(t, page, offer)
	}
	require.Contains(t, pageText(get(t, h, "/send-again?id=1")), "A message that was cancelled is not sent again")
	refusal := answered(t, h, http.StatusConflict, correctPath, correctionTo(t, db, "bob@gmail.com"))
	require.Contains(t, pageText(refusal), "cancelled while it was being sent")
}

func TestAShorterNumberIsRefusedWithTheReason(t *testing.T) {
	h, db := open(t, Options{Reveal: revealAll})
	enqueue(t, db, 1, outbox.Message{Topic: "email", Recipient: "1234567890"})
	require.Regexp(t, "as long as the old one.*may have lost its country code",
		pageText(refusedPage(t, h, http.MethodPost, correctPath, correctionTo(t, db, "987654"))))
}
