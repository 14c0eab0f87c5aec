package mailapi

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/mailgun"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/email/sendgrid"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// smtpServer accepts emails at the other end of a pipe.
type smtpServer struct {
	recipients []string             // the commands
	header     textproto.MIMEHeader // of the last email
}

// startSMTP returns a server, and a sender that reaches it whatever the host.
func startSMTP(t *testing.T, host string) (*smtpServer, email.Sender) {
	s := &smtpServer{}
	sender, err := smtp.New(smtp.Config{
		Host: host, TLS: smtp.NoTLS,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go s.serve(textproto.NewConn(theirs))
			return ours, nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return s, sender
}

func (s *smtpServer) serve(conn *textproto.Conn) {
	defer conn.Close()
	for reply := "220 mail.example"; conn.PrintfLine("%s", reply) == nil; reply = "250 ok" {
		switch line, _ := conn.ReadLine(); { // after an error, the reply fails too
		case strings.HasPrefix(line, "RCPT"):
			s.recipients = append(s.recipients, line)
		case line == "DATA":
			_ = conn.PrintfLine("354 go on")
			s.header, _ = conn.ReadMIMEHeader()
			_, _ = conn.ReadDotBytes()
		}
	}
}

// object is a JSON object.
type object = map[string]any

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &v), text)
	return v
}

// The outcomes that a provider reports.
const (
	delivered = iota
	bounced
	complained
	failedAsAWhole
	withheld // for the event's reason
)

// event is what a provider reports about one address.
type event struct {
	outcome int
	address string
	at      time.Time
	bare    bool   // it lacks the values or the headers of the email
	reason  string // in the provider's words
}

// reporter posts the event of the email that a provider has accepted, and returns the status.
type reporter func(db *gorm.DB, e event) int

// provider returns a sender, and a reporter that returns what the sender has passed along.
type provider func(t *testing.T) (email.Sender, reporter)

var providers = map[string]provider{
	"postmark": postmarkByAPI, "postmark by SMTP": postmarkBySMTP, "resend": resendByAPI,
	"ses": sesByAPI, "sendgrid": sendgridBySMTP, "mailgun": mailgunBySMTP,
}

func postWith(h http.Handler, body string, headers ...string) (status int) {
	r := httptest.NewRequest(http.MethodPost, "/reports", strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response := httptest.NewRecorder()
	h.ServeHTTP(response, r)
	return response.Code
}

func mac(key, text string) []byte {
	sum := hmac.New(sha256.New, []byte(key))
	sum.Write([]byte(text))
	return sum.Sum(nil)
}

func postmarkReporter(t *testing.T, metadata func() any) reporter {
	return func(db *gorm.DB, e event) int {
		h, err := postmark.StatusHandler(postmark.StatusConfig{DB: db, Username: "user", Password: "password"})
		require.NoError(t, err)
		body := []object{
			{"RecordType": "Delivery", "Recipient": e.address, "DeliveredAt": e.at},
			{"RecordType": "Bounce", "Type": "HardBounce", "Email": e.address, "BouncedAt": e.at},
			{"RecordType": "SpamComplaint", "Email": e.address, "BouncedAt": e.at},
		}[e.outcome]
		body["MessageID"], body["Metadata"] = givenID, metadata()
		return post(h, body)
	}
}

func postmarkByAPI(t *testing.T) (email.Sender, reporter) {
	m, sender := postmarkAPI.start(t, postmarkAPI.accept)
	return sender, postmarkReporter(t, func() any { return parse[object](t, m.requests()[0].body)["Metadata"] })
}

func postmarkBySMTP(t *testing.T) (email.Sender, reporter) {
	s, sender := startSMTP(t, "smtp.postmarkapp.com")
	return sender, postmarkReporter(t, func() any {
		metadata := object{}
		for name := range s.header {
			if key, ok := strings.CutPrefix(strings.ToLower(name), "x-pm-metadata-"); ok {
				metadata[key] = s.header.Get(name)
			}
		}
		return metadata
	})
}

func resendByAPI(t *testing.T) (email.Sender, reporter) {
	m, sender := resendAPI.start(t, resendAPI.accept)
	return sender, func(db *gorm.DB, e event) int {
		const key = "the secret of the endpoint"
		secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(key))
		h, err := resend.StatusHandler(resend.StatusConfig{DB: db, Secrets: []string{secret}})
		require.NoError(t, err)
		body := toJSON(object{
			"type":       "email." + []string{"delivered", "bounced", "complained", "failed", "suppressed"}[e.outcome],
			"created_at": e.at,
			"data": object{
				"email_id": givenID, "to": []string{e.address}, "tags": parse[object](t, m.requests()[0].body)["tags"],
			},
		})
		now := strconv.FormatInt(time.Now().Unix(), 10)
		signature := "v1," + base64.StdEncoding.EncodeToString(mac(key, "1."+now+"."+body))
		return postWith(h, body, "svix-id", "1", "svix-timestamp", now, "svix-signature", signature)
	}
}

func sesByAPI(t *testing.T) (email.Sender, reporter) {
	m, sender := sesAPI.start(t, sesAPI.accept)
	return sender, func(db *gorm.DB, e event) int {
		sent := parse[struct{ Destination map[string][]string }](t, m.requests()[0].body).Destination
		var all []string
		for _, addresses := range sent {
			all = append(all, addresses...)
		}
		mail := object{"messageId": givenID, "destination": all}
		if !e.bare {
			mail["commonHeaders"] = object{"to": sent["ToAddresses"]}
		}
		named := []object{{"emailAddress": e.address}}
		body := []object{
			{"eventType": "Delivery", "delivery": object{"recipients": []string{e.address}}},
			{"eventType": "Bounce", "bounce": object{"bounceType": "Permanent", "bouncedRecipients": named}},
			{"eventType": "Complaint", "complaint": object{"complainedRecipients": named}},
			{"eventType": "Reject"},
		}[e.outcome]
		body["mail"] = mail
		return post(sesEvent(t, db, toJSON(body), e.at))
	}
}

func sendgridBySMTP(t *testing.T) (email.Sender, reporter) {
	s, sender := startSMTP(t, "smtp.sendgrid.net")
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	require.NoError(t, err)
	return sender, func(db *gorm.DB, e event) int {
		h, err := sendgrid.StatusHandler(sendgrid.StatusConfig{
			DB: db, VerificationKeys: []string{base64.StdEncoding.EncodeToString(public)},
		})
		require.NoError(t, err)
		fields := object{
			"event": []string{"delivered", "bounce", "spamreport", withheld: "dropped"}[e.outcome],
			"email": e.address, "timestamp": e.at.Unix(), "reason": e.reason,
		}
		if e.bare {
			fields["smtp-id"] = s.header.Get("Message-ID")
		} else {
			arguments, _ := parse[object](t, s.header.Get("X-SMTPAPI"))["unique_args"].(object)
			maps.Copy(fields, arguments)
		}
		body := toJSON([]object{fields})
		sum := sha256.Sum256([]byte("1" + body))
		signature, err := ecdsa.SignASN1(rand.Reader, key, sum[:])
		require.NoError(t, err)
		return postWith(h, body, "X-Twilio-Email-Event-Webhook-Timestamp", "1",
			"X-Twilio-Email-Event-Webhook-Signature", base64.StdEncoding.EncodeToString(signature))
	}
}

func mailgunBySMTP(t *testing.T) (email.Sender, reporter) {
	s, sender := startSMTP(t, "smtp.mailgun.org")
	return sender, func(db *gorm.DB, e event) int {
		h, err := mailgun.StatusHandler(mailgun.StatusConfig{DB: db, SigningKeys: []string{"key"}})
		require.NoError(t, err)
		fields := object{
			"event":    []string{"delivered", "failed", "complained", "rejected", "failed"}[e.outcome],
			"severity": "permanent", "reason": cmp.Or(e.reason, "bounce"),
			"recipient": e.address, "timestamp": e.at.Unix(),
			"message": object{"headers": object{"message-id": strings.Trim(s.header.Get("Message-ID"), "<>")}},
		}
		if !e.bare {
			fields["user-variables"] = parse[object](t, s.header.Get("X-Mailgun-Variables"))
		}
		now := strconv.FormatInt(time.Now().Unix(), 10)
		return post(h, object{"event-data": fields, "signature": object{
			"timestamp": now, "token": "t", "signature": hex.EncodeToString(mac("key", now+"t")),
		}})
	}
}
