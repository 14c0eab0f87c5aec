package features

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// fallbacksAfter is the number of SMS that the recipe enqueues after each of Kapso's codes.
var fallbacksAfter = map[string]int{"marketing_preference_stopped": 0, "another_reason": 1}

func TestKapsosOptOutInARejectionGetsNoFallback(t *testing.T) {
	requirePrinted(t, "dead-letters", "func sendSMSInstead(")
	for code, fallbacks := range fallbacksAfter {
		refusal := fmt.Sprintf(`{"error":"The message was refused","code":%q}`, code)
		t.Run("directly/"+code, func(t *testing.T) {
			db := offerThroughKapso(t, false, http.StatusUnprocessableEntity, refusal)
			requireFallbacks(t, db, "last_error_code", code, fallbacks)
		})
		t.Run("by the queue/"+code, func(t *testing.T) {
			db := offerThroughKapso(t, true, http.StatusAccepted, `{"messages":[`+refusal+`]}`)
			requireFallbacks(t, db, "last_error_code", code, fallbacks)
		})
	}
}

func TestKapsosOptOutInAReportGetsNoFallback(t *testing.T) {
	requirePrinted(t, "dead-letters", "func sendSMSInstead(")
	for code, fallbacks := range fallbacksAfter {
		t.Run(code, func(t *testing.T) {
			db := offerThroughKapso(t, false, http.StatusOK, `{"messages":[{"id":"wamid.1"}]}`)
			const secret = "secret"
			handler, err := whatsapp.StatusHandler(whatsapp.StatusConfig{
				DB: db, Secrets: []string{secret}, Next: whatsapp.DiscardReplies,
			})
			require.NoError(t, err)

			body := fmt.Sprintf(`{"message":{"kapso":{"statuses":[{"id":"wamid.1",
				"status":"failed","timestamp":"1730000000","errors":[{"code":%q}]}]}}}`, code)
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write([]byte(body))
			report := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
			report.Header.Set("X-Webhook-Signature", fmt.Sprintf("%x", mac.Sum(nil)))
			handler.ServeHTTP(httptest.NewRecorder(), report)

			requireFallbacks(t, db, "report_code", code, fallbacks)
		})
	}
}

// A record has both codes if an attempt whose response was lost is reported, and its retry is
// rejected.
func TestAnotherCodeDoesNotHideAnOptOut(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	other := "131049"
	for _, optOut := range []string{"131050", "marketing_preference_stopped"} {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			return sendSMSInstead(tx, outbox.Record{ReportCode: &other, LastErrorCode: &optOut})
		}))
		require.Zero(t, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox"), optOut)
	}
}

// offerThroughKapso sends a message, with the recipe as its fallback, to a mock that gives this
// response.
func offerThroughKapso(t *testing.T, queue bool, status int, body string) *gorm.DB {
	t.Helper()
	kapso := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	defer kapso.Close()
	sender, err := whatsapp.Cloud(whatsapp.CloudConfig{BaseURL: kapso.URL, Queue: queue})
	require.NoError(t, err)
	transport, err := whatsapp.New(whatsapp.Config{
		Sender: sender,
		Credentials: func(context.Context, string) (*whatsapp.Credentials, error) {
			return &whatsapp.Credentials{PhoneNumberID: "1055", Token: "token"}, nil
		},
		Params: func(context.Context, outbox.Delivery) (whatsapp.Template, error) {
			return whatsapp.Template{Language: "en"}, nil
		},
	})
	require.NoError(t, err)

	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{
		Undelivered: map[string]func(*gorm.DB, outbox.Record) error{"whatsapp": sendSMSInstead},
	}))
	rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp", Type: "offer", Recipient: "+12025550100"})
	processor := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"whatsapp": {Transport: transport, DeadLetter: sendSMSInstead},
		},
	})
	require.Zero(t, processor.ProcessAll(t.Context()).DeadLetterErrors)
	return db
}

// requireFallbacks requires that the code has reached a column, and led to this number of SMS.
func requireFallbacks(t *testing.T, db *gorm.DB, column, code string, want int) {
	t.Helper()
	stored := rig.Scalar[string](t, db, "SELECT "+column+" FROM outbox WHERE topic = 'whatsapp'")
	require.Equal(t, code, stored)
	sms := rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE topic = 'sms'")
	require.Equal(t, want, sms)
}
