package mailapi

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/email/ses"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func post(h http.Handler, body any) (status int) {
	r := httptest.NewRequest(http.MethodPost, "/reports", strings.NewReader(toJSON(body)))
	r.SetBasicAuth("user", "password")
	response := httptest.NewRecorder()
	h.ServeHTTP(response, r)
	return response.Code
}

func TestAnEarlyReportOfPostmarkFindsItsRecord(t *testing.T) {
	for _, then := range []http.HandlerFunc{postmarkAPI.accept, raw("")} {
		m, sender := postmarkAPI.start(t, nil)
		app := newApp(t, outbox.TopicConfig{Transport: newTransport(t, sender, plain)})
		reports, err := postmark.StatusHandler(postmark.StatusConfig{DB: app.db, Username: "user", Password: "password"})
		require.NoError(t, err)
		m.behave(func(w http.ResponseWriter, r *http.Request) {
			var got struct{ Metadata any }
			assert.NoError(t, json.Unmarshal([]byte(m.requests()[0].body), &got))
			assert.Equal(t, 200, post(reports, map[string]any{
				"RecordType": "Delivery", "MessageID": givenID, "Metadata": got.Metadata, "DeliveredAt": time.Now(),
			}))
			then(w, r)
		})
		requireDelivered(t, app.deliver(t.Context(), recipient))
	}
}

func TestAnEarlyReportOfSESFindsItsRecordWhenRepeated(t *testing.T) {
	m, sender := sesAPI.start(t, nil)
	app := newApp(t, outbox.TopicConfig{Transport: newTransport(t, sender, plain)})
	reports, notification := sesDelivery(t, app.db)
	m.behave(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, 500, post(reports, notification), "SNS must repeat it")
		sesAPI.accept(w, r)
	})
	require.Nil(t, app.deliver(t.Context(), recipient).ReportStatus)
	require.Equal(t, 200, post(reports, notification))
	requireDelivered(t, rig.Records(t, app.db)[0])
}

func requireDelivered(t *testing.T, r outbox.Record) {
	t.Helper()
	require.NotNil(t, r.ReportStatus)
	require.Equal(t, outbox.ReportDelivered, *r.ReportStatus)
}

// sesDelivery returns a status handler, and a signed notification that givenID has been delivered.
func sesDelivery(t *testing.T, db *gorm.DB) (http.Handler, map[string]string) {
	return sesEvent(t, db, `{"eventType":"Delivery","mail":{"messageId":"`+givenID+`"}}`, time.Now())
}

var snsKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// sesEvent returns a status handler, and a signed notification of an event. The handler's client
// serves the certificate from memory.
func sesEvent(t *testing.T, db *gorm.DB, event string, at time.Time) (http.Handler, map[string]string) {
	const topic = "arn:aws:sns:eu-west-1:123456789012:reports"
	key, err := snsKey()
	require.NoError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "sns.amazonaws.com"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(t, err)
	client := &http.Client{Transport: roundTripper(func(*http.Request) (*http.Response, error) {
		response := httptest.NewRecorder()
		err := pem.Encode(response, &pem.Block{Type: "CERTIFICATE", Bytes: der})
		return response.Result(), err
	})}
	handler, err := ses.StatusHandler(ses.StatusConfig{DB: db, TopicARNs: []string{topic}, Client: client})
	require.NoError(t, err)

	fields := map[string]string{
		"Type": "Notification", "MessageId": "1", "TopicArn": topic, "Timestamp": at.Format(time.RFC3339),
		"Message": event,
	}
	digest := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		digest.Write([]byte(name + "\n" + fields[name] + "\n"))
	}
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, digest.Sum(nil))
	require.NoError(t, err)
	fields["Signature"], fields["SignatureVersion"] = base64.StdEncoding.EncodeToString(signature), "2"
	fields["SigningCertURL"] = "https://sns.eu-west-1.amazonaws.com/SimpleNotificationService-" +
		strings.Repeat("0", 32) + ".pem"
	return handler, fields
}
