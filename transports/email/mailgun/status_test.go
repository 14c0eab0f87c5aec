package mailgun_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email/mailgun"
	"github.com/gorm-outbox/outbox/transports/internal/provider/reporttest"
	"github.com/stretchr/testify/require"
)

const (
	key       = "key-of-the-webhooks"
	messageID = "20180812211713.1.DF5966851B4BAA99@example.org"
	token     = "651869375b9df3c98fc15c4889b102119add1235c38fc92824"
)

func newHandler(t *testing.T, d *reporttest.Desk) http.Handler {
	t.Helper()
	h, err := mailgun.StatusHandler(mailgun.StatusConfig{DB: d.DB, SigningKeys: []string{"old", key}})
	require.NoError(t, err)
	return h
}

func sign(key string, at time.Time) (timestamp, signature string) {
	timestamp = strconv.FormatInt(at.Unix(), 10)
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(timestamp + token))
	return timestamp, hex.EncodeToString(mac.Sum(nil))
}

// signed returns a webhook with the event.
func signed(event string) string {
	timestamp, signature := sign(key, time.Now())
	return fmt.Sprintf(
		`{"signature":{"timestamp":%q,"token":%q,"signature":%q},"event-data":%s}`, timestamp, token, signature, event,
	)
}

// event is an event as Mailgun sends it, with the fields that differ.
func event(fields string) string {
	return `{"timestamp":1534108637.153125,"id":"hTWCTD81RtiDN","tags":[],"log-level":"info",
		"envelope":{"sender":"test@example.org","transport":"smtp","targets":"recipient@example.com"},
		"message":{"headers":{"to":"recipient@example.com","message-id":"` + messageID + `",
		"from":"test@example.org","subject":"Testing"},"attachments":[],"size":809},
		"recipient":"ana@example.test","delivery-status":{"code":250,"message":"OK"},` + fields + `}`
}

func TestEvents(t *testing.T) {
	const at = " 2018-08-12T21:17:17.153Z"
	const delayed = `"event":"failed","severity":"permanent","reason":"generic",
		"flags":{"is-delayed-bounce":true},"delivery-status":{"code":550,"enhanced-code":`
	for name, c := range map[string]struct{ fields, want string }{
		"accepted":       {`"event":"accepted"`, ""},
		"delivered":      {`"event":"delivered","user-variables":{}`, "delivered -" + at},
		"no variables":   {`"event":"delivered","user-variables":[]`, "delivered -" + at},
		"complained":     {`"event":"complained"`, "complained -" + at},
		"refused":        {`"event":"failed","severity":"permanent","reason":"bounce"`, "bounced bounce" + at},
		"on a list":      {`"event":"failed","severity":"permanent","reason":"suppress-bounce"`, "failed suppress-bounce" + at},
		"will try again": {`"event":"failed","severity":"temporary","reason":"greylisted"`, ""},
		"rejected": {
			`"event":"rejected","reject":{"reason":"Sandbox subdomains are for test purposes only"}`, "failed -" + at,
		},
		"returned later":   {delayed + `"5.1.1"}`, "bounced generic" + at},
		"returned as spam": {delayed + `"5.7.1"}`, "failed generic" + at},
		"opened":           {`"event":"opened","ip":"50.56.129.169"`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := reporttest.Open(t, sqlitetest.Open(t), "<"+messageID+">")
			require.Equal(t, http.StatusOK, d.Post(newHandler(t, d), nil, signed(event(c.fields))))
			require.Equal(t, c.want, d.Report())
		})
	}
}

func TestTheReferenceFindsTheRecord(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), "")
	h := newHandler(t, d)
	body := signed(event(fmt.Sprintf(`"event":"delivered","user-variables":{"outbox":%q}`, d.Reference)))
	repair := d.Break()
	require.Equal(t, http.StatusInternalServerError, d.Post(h, nil, body))
	repair()
	require.Equal(t, http.StatusOK, d.Post(h, nil, body))
	require.Equal(t, "delivered - 2018-08-12T21:17:17.153Z", d.Report())
}

func TestSignatures(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), "<"+messageID+">")
	h := newHandler(t, d)
	timestamp, good := sign(key, time.Now())
	_, stranger := sign("another", time.Now())
	old, oldSignature := sign(key, time.Now().Add(-13*time.Hour))
	for name, s := range map[string]string{
		"none":        `{}`,
		"empty":       fmt.Sprintf(`{"timestamp":%q,"token":%q,"signature":""}`, timestamp, token),
		"a stranger":  fmt.Sprintf(`{"timestamp":%q,"token":%q,"signature":%q}`, timestamp, token, stranger),
		"other token": fmt.Sprintf(`{"timestamp":%q,"token":"x","signature":%q}`, timestamp, good),
		"other time":  fmt.Sprintf(`{"timestamp":"%s0","token":%q,"signature":%q}`, timestamp, token, good),
		"too old":     fmt.Sprintf(`{"timestamp":%q,"token":%q,"signature":%q}`, old, token, oldSignature),
	} {
		body := `{"signature":` + s + `,"event-data":` + event(`"event":"delivered"`) + `}`
		require.Equal(t, http.StatusUnauthorized, d.Post(h, nil, body), name)
	}
	require.Empty(t, d.Report())

	// a subaccount signs with its own key, and the main account beside it
	body := fmt.Sprintf(
		`{"signature":{"timestamp":%q,"token":%q,"signature":%q,"parent-signature":%q},"event-data":%s}`,
		timestamp, token, stranger, good, event(`"event":"delivered"`),
	)
	require.Equal(t, http.StatusOK, d.Post(h, nil, body))
	require.NotEmpty(t, d.Report())
}

func TestAKeyMayEndWithALineBreak(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), "<"+messageID+">")
	h, err := mailgun.StatusHandler(mailgun.StatusConfig{DB: d.DB, SigningKeys: []string{key + "\n"}})
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, d.Post(h, nil, signed(event(`"event":"delivered"`))))
}

func TestGarbage(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), "<"+messageID+">")
	h := newHandler(t, d)
	for _, body := range []string{
		"", "{", "[]", signed(`null`), signed(`17`), signed(`{}`), signed(`{"event":"delivered"}`),
		signed(event(`"event":"delivered","timestamp":-1`)), signed(event(`"event":"delivered","timestamp":1e300`)),
	} {
		require.Equal(t, http.StatusBadRequest, d.Post(h, nil, body), body)
	}
	require.Empty(t, d.Report())
}

func TestStatusConfig(t *testing.T) {
	_, err := mailgun.StatusHandler(mailgun.StatusConfig{})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "DB")
	_, err = mailgun.StatusHandler(mailgun.StatusConfig{DB: sqlitetest.Open(t), SigningKeys: []string{key, ""}})
	require.ErrorContains(t, err, "SigningKeys")
	require.NotContains(t, err.Error(), key)
}

func TestAReportAheadOfTheWorkerIsAskedForAgain(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), "<not-stored-yet@example.org>")
	h := newHandler(t, d)
	old := event(`"event":"complained"`)
	recent := strings.Replace(old, "1534108637.153125", strconv.FormatInt(time.Now().Unix(), 10), 1)
	require.Equal(t, http.StatusInternalServerError, d.Post(h, nil, signed(recent)))
	require.Equal(t, http.StatusOK, d.Post(h, nil, signed(old)), "it is about another e-mail")
}
