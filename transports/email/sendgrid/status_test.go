package sendgrid_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email/sendgrid"
	"github.com/gorm-outbox/outbox/transports/internal/provider/reporttest"
	"github.com/stretchr/testify/require"
)

const (
	signatureHeader = "X-Twilio-Email-Event-Webhook-Signature"
	timestampHeader = "X-Twilio-Email-Event-Webhook-Timestamp"
)

// account is a SendGrid account, which signs its webhooks.
type account struct{ *ecdsa.PrivateKey }

func newAccount(t *testing.T) account {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return account{key}
}

// verificationKey returns the key as SendGrid shows it.
func (a account) verificationKey(t *testing.T) string {
	der, err := x509.MarshalPKIXPublicKey(&a.PublicKey)
	require.NoError(t, err)
	return base64.StdEncoding.EncodeToString(der)
}

func (a account) sign(t *testing.T, timestamp, body string) map[string]string {
	sum := sha256.Sum256([]byte(timestamp + body))
	signature, err := ecdsa.SignASN1(rand.Reader, a.PrivateKey, sum[:])
	require.NoError(t, err)
	return map[string]string{
		signatureHeader: base64.StdEncoding.EncodeToString(signature), timestampHeader: timestamp,
	}
}

func newHandler(t *testing.T, d *reporttest.Desk, keys ...string) http.Handler {
	t.Helper()
	h, err := sendgrid.StatusHandler(sendgrid.StatusConfig{DB: d.DB, VerificationKeys: keys})
	require.NoError(t, err)
	return h
}

const messageID = "<14c5d75ce93.dfd.64b469@ismtpd-555>"

// The events of SendGrid's "Event Webhook Reference".
func TestEvents(t *testing.T) {
	a := newAccount(t)
	for name, c := range map[string]struct{ fields, want string }{
		"processed": {`"event":"processed"`, ""},
		"deferred":  {`"event":"deferred","response":"400 try again later","attempt":"5"`, ""},
		"delivered": {`"event":"delivered","response":"250 OK"`, "delivered - 2017-12-15T00:59:29Z"},
		"bounce": {
			`"event":"bounce","type":"bounce","reason":"500 unknown recipient example@test.com","status":"5.0.0"`,
			"bounced bounce/5.0.0 2017-12-15T00:59:29Z",
		},
		"blocked": {
			`"event":"bounce","type":"blocked","status":"see example@test.com"`, "bounced blocked 2017-12-15T00:59:29Z",
		},
		"dropped": {
			`"event":"dropped","reason":"Bounced Address","status":"5.0.0"`,
			"failed Bounced_Address 2017-12-15T00:59:29Z",
		},
		"a number as status": {`"event":"delivered","status":250`, "delivered - 2017-12-15T00:59:29Z"},
		"spamreport":         {`"event":"spamreport"`, "complained - 2017-12-15T00:59:29Z"},
		"open":               {`"event":"open","useragent":"Mozilla/4.0","ip":"255.255.255.255"`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := reporttest.Open(t, sqlitetest.Open(t), messageID)
			body := fmt.Sprintf(`[{"event":"delivered","timestamp":1513299569,"smtp-id":"<another@mail>"},
				{"event":"delivered","timestamp":"an argument of this name","smtp-id":%[1]q},
				{"email":"ana@example.test","timestamp":1513299569,"smtp-id":%[1]q,"category":"cat facts",
				"sg_event_id":"sg_event_id","sg_message_id":"sg_message_id",%[2]s}]`, messageID, c.fields)
			h := newHandler(t, d, a.verificationKey(t))
			require.Equal(t, http.StatusOK, d.Post(h, a.sign(t, "1513299570", body), body))
			require.Equal(t, c.want, d.Report())
		})
	}
}

// SendGrid may replace the Message-ID, and returns unique arguments beside the other fields.
func TestTheReferenceFindsTheRecord(t *testing.T) {
	a := newAccount(t)
	d := reporttest.Open(t, sqlitetest.Open(t), messageID)
	body := fmt.Sprintf(
		`[{"event":"delivered","timestamp":1513299569,"smtp-id":"<new@sendgrid.net>","outbox":%q}]`, d.Reference,
	)
	h := newHandler(t, d, a.verificationKey(t))
	repair := d.Break()
	require.Equal(t, http.StatusInternalServerError, d.Post(h, a.sign(t, "1", body), body))
	repair()
	require.Equal(t, http.StatusOK, d.Post(h, a.sign(t, "1", body), body))
	require.Equal(t, "delivered - 2017-12-15T00:59:29Z", d.Report())
}

// The example of SendGrid's own library for Go.
func TestSendGridsOwnSignature(t *testing.T) {
	const (
		key = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE83T4O/n84iotIvIW4mdBgQ/7dAfSmpqIM8kF9mN1flpVKS3GRqe62gw" +
			"+2fNNRaINXvVpiglSI8eNEc6wEA3F+g=="
		signature = "MEUCIGHQVtGj+Y3LkG9fLcxf3qfI10QysgDWmMOVmxG0u6ZUAiEAyBiXDWzM+uOe5W0JuG+luQAbPIqHh89M15TluLtEZtM="
		body      = `[{"email":"hello@world.com","event":"dropped","reason":"Bounced Address",` +
			`"sg_event_id":"ZHJvcC0xMDk5NDkxOS1MUnpYbF9OSFN0T0doUTRrb2ZTbV9BLTA",` +
			`"sg_message_id":"LRzXl_NHStOGhQ4kofSm_A.filterdrecv-p3mdw1-756b745b58-kmzbl-18-5F5FC76C-9.0",` +
			`"smtp-id":"<LRzXl_NHStOGhQ4kofSm_A@ismtpd0039p1iad1.sendgrid.net>","timestamp":1600112492}]` + "\r\n"
	)
	d := reporttest.Open(t, sqlitetest.Open(t), "<LRzXl_NHStOGhQ4kofSm_A@ismtpd0039p1iad1.sendgrid.net>")
	require.NoError(t, d.DB.Exec("UPDATE outbox SET recipient = 'hello@world.com'").Error)
	h := newHandler(t, d, newAccount(t).verificationKey(t), key)
	header := map[string]string{signatureHeader: signature, timestampHeader: "1600112502"}

	require.Equal(t, http.StatusOK, d.Post(h, header, body))
	require.Equal(t, "failed Bounced_Address 2020-09-14T19:41:32Z", d.Report())

	require.Equal(t, http.StatusUnauthorized, d.Post(h, header, body+" "))
	header[timestampHeader] = "1600112503"
	require.Equal(t, http.StatusUnauthorized, d.Post(h, header, body))
}

func TestRefusals(t *testing.T) {
	a := newAccount(t)
	d := reporttest.Open(t, sqlitetest.Open(t), messageID)
	h := newHandler(t, d, a.verificationKey(t))
	body := fmt.Sprintf(`[{"event":"delivered","timestamp":1513299569,"smtp-id":%q}]`, messageID)
	require.Equal(t, http.StatusUnauthorized, d.Post(h, nil, body))
	require.Equal(t, http.StatusUnauthorized, d.Post(h, map[string]string{signatureHeader: "@"}, body))
	require.Equal(t, http.StatusUnauthorized, d.Post(h, newAccount(t).sign(t, "1", body), body))
	for _, garbage := range []string{
		"", "{", "null", "17", "{}", fmt.Sprintf(`[{"event":"delivered","timestamp":253402300800,"smtp-id":%q}]`, messageID),
	} {
		require.Equal(t, http.StatusBadRequest, d.Post(h, a.sign(t, "1", garbage), garbage), garbage)
	}
	for _, harmless := range []string{`[]`, `[null,17,{}]`, `[{"event":"delivered","timestamp":1}]`} {
		require.Equal(t, http.StatusOK, d.Post(h, a.sign(t, "1", harmless), harmless), harmless)
	}
	require.Empty(t, d.Report())
}

func TestStatusConfig(t *testing.T) {
	_, err := sendgrid.StatusHandler(sendgrid.StatusConfig{})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "DB")
	require.ErrorContains(t, err, "VerificationKeys")
	for _, key := range []string{"", "SG.secret", base64.StdEncoding.EncodeToString([]byte("secret"))} {
		_, err := sendgrid.StatusHandler(
			sendgrid.StatusConfig{DB: sqlitetest.Open(t), VerificationKeys: []string{key}},
		)
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.NotContains(t, err.Error(), "secret")
	}
}
