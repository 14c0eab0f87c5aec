package postmark_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/internal/provider/reporttest"
	"github.com/stretchr/testify/require"
)

func newHandler(t *testing.T, d *reporttest.Desk) http.Handler {
	t.Helper()
	h, err := postmark.StatusHandler(postmark.StatusConfig{DB: d.DB, Username: "postmark", Password: "secret-77"})
	require.NoError(t, err)
	return h
}

func login(username, password string) map[string]string {
	return map[string]string{
		"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte(username+":"+password)),
	}
}

const messageID = "883953f4-6105-42a2-a16a-77a8eac79483"

// bounce is the example of Postmark's documents, with the type of the record and of the bounce.
const bounce = `{"RecordType":%q,"ID":42,"Type":%q,"TypeCode":1,"Name":"Hard bounce","Tag":"Test",
	"MessageID":"883953f4-6105-42a2-a16a-77a8eac79483","ServerID":23,"MessageStream":"outbound",
	"Description":"The server was unable to deliver your message (ex: unknown user, mailbox not found).",
	"Details":"Test bounce details","Email":"john@example.com","From":"sender@example.com",
	"BouncedAt":"2014-08-01T13:28:10.2735393-04:00","DumpAvailable":true,"Inactive":true,"CanActivate":true,
	"Subject":"Test subject","Metadata":{"user_id":43}}`

const delivery = `{"RecordType":"Delivery","ServerId":23,"MessageStream":"outbound",
	"MessageID":"883953f4-6105-42a2-a16a-77a8eac79483","Recipient":"john@example.com","Tag":"welcome-email",
	"DeliveredAt":"2014-08-01T13:28:10.2735393-04:00","Details":"Test delivery webhook details",
	"Metadata":{"outbox":%q}}`

func TestEvents(t *testing.T) {
	for name, c := range map[string]struct{ body, want string }{
		"delivery":      {fmt.Sprintf(delivery, ""), "delivered - 2014-08-01T17:28:10.273Z"},
		"hard bounce":   {fmt.Sprintf(bounce, "Bounce", "HardBounce"), "bounced HardBounce 2014-08-01T17:28:10.273Z"},
		"no word":       {fmt.Sprintf(bounce, "Bounce", "to john@example.com"), "bounced - 2014-08-01T17:28:10.273Z"},
		"complaint":     {fmt.Sprintf(bounce, "SpamComplaint", "SpamComplaint"), "complained - 2014-08-01T17:28:10.273Z"},
		"delayed":       {fmt.Sprintf(bounce, "Bounce", "Transient"), ""},
		"out of office": {fmt.Sprintf(bounce, "Bounce", "AutoResponder"), ""},
		"open":          {`{"RecordType":"Open","MessageID":"` + messageID + `","FirstOpen":true}`, ""},
		"no metadata": {
			`{"RecordType":"Delivery","MessageID":"` + messageID + `","DeliveredAt":"2014-08-01T17:28:10Z",
			"BouncedAt":"","Metadata":[]}`, "delivered - 2014-08-01T17:28:10Z",
		},
		"unknown": {`{"RecordType":"Invented","MessageID":17}`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := reporttest.Open(t, sqlitetest.Open(t), messageID)
			h := newHandler(t, d)
			require.Equal(t, http.StatusOK, d.Post(h, login("postmark", "secret-77"), c.body))
			require.Equal(t, c.want, d.Report())
		})
	}
}

// Over SMTP the record has the Message-ID of the e-mail, and Postmark returns the metadata.
func TestTheReferenceFindsTheRecord(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), "<abc@shop.example>")
	h := newHandler(t, d)
	repair := d.Break()
	body := fmt.Sprintf(delivery, d.Reference)
	require.Equal(t, http.StatusInternalServerError, d.Post(h, login("postmark", "secret-77"), body))
	repair()
	require.Equal(t, http.StatusOK, d.Post(h, login("postmark", "secret-77"), body))
	require.Equal(t, "delivered - 2014-08-01T17:28:10.273Z", d.Report())
}

func TestRefusals(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), messageID)
	h := newHandler(t, d)
	for _, header := range []map[string]string{
		nil, login("postmark", ""), login("", "secret-77"), login("postmark", "secret-7"), login("other", "secret-77"),
		{"Authorization": "Bearer secret-77"},
	} {
		require.Equal(t, http.StatusUnauthorized, d.Post(h, header, fmt.Sprintf(delivery, d.Reference)), header)
	}
	for _, garbage := range []string{
		"", "{", "null", "17", "{}", `[]`, `{"RecordType":17}`, `{"RecordType":"Delivery"}`,
		`{"RecordType":"Delivery","MessageID":"` + messageID + `"}`,
		`{"RecordType":"Delivery","MessageID":"` + messageID + `","DeliveredAt":"yesterday"}`,
	} {
		require.Equal(t, http.StatusBadRequest, d.Post(h, login("postmark", "secret-77"), garbage), garbage)
	}
	require.Empty(t, d.Report())
}

func TestCredentialsMayEndWithALineBreak(t *testing.T) {
	d := reporttest.Open(t, sqlitetest.Open(t), messageID)
	h, err := postmark.StatusHandler(postmark.StatusConfig{
		DB: d.DB, Username: "postmark\n", Password: "secret-77\r\n",
	})
	require.NoError(t, err)
	body := fmt.Sprintf(delivery, d.Reference)
	require.Equal(t, http.StatusOK, d.Post(h, login("postmark", "secret-77"), body))
	require.Equal(t, http.StatusOK, d.Post(h, login("postmark\n", "secret-77\r\n"), body))
	require.Equal(t, http.StatusUnauthorized, d.Post(h, login("postmark", ""), body))
}

func TestStatusConfig(t *testing.T) {
	_, err := postmark.StatusHandler(postmark.StatusConfig{Username: "postmark"})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "DB")
	require.ErrorContains(t, err, "Password")
}
