package features

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const (
	webhookSecret = "the secret of both providers"
	invalidNumber = "+12025550100" // WhatsApp refuses it at once
	plainPhone    = "+12025550101" // WhatsApp accepts it, and reports later that it has no account
	landline      = "+12025550102" // WhatsApp refuses it too
)

// shop is one application with all examples of guides_test.go.
type shop struct {
	*testing.T
	db        *gorm.DB
	processor *outbox.Processor
	webhooks  *http.ServeMux

	mu       sync.Mutex
	accepted []string // by the providers, since the last call of expect
}

func TestTheGuidesWorkTogether(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			s := openShop(t, engine.Open(t, gorm.Config{}))
			s.ordersAndBookings()
			s.paymentsAndPrices()
			s.remindersAndDigests()
			s.fallbacks()
			s.bounces()

			outboxtest.Elapse(t, s.db, 30*24*time.Hour)
			s.expect()
			require.Zero(t, rig.Scalar[int](t, s.db, "SELECT count(*) FROM outbox WHERE status = 'pending'"))
		})
	}
}

// route combines the routes of the guide with some that touch the other examples.
func route(printed outbox.Route) outbox.Route {
	own := outbox.RouteByType(map[string][]string{
		"payment_reminder": {"email", "sms"}, "digest": {"email", "push"},
		"security_alert": {"whatsapp", "sms", "email"},
	})
	return func(tx *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
		switch {
		case m.Type == "booking_confirmation":
			m.Topic = "webhook"
			return toEndpoints(tx, m)
		case m.Topic == "webhook":
			return toEndpoints(tx, m)
		case m.Type == "order.paid":
			return printed(tx, m)
		}
		return own(tx, m)
	}
}

func openShop(t *testing.T, db *gorm.DB) *shop {
	s := &shop{T: t, db: db, webhooks: http.NewServeMux()}
	plugin := printedPlugin()
	plugin.Route = route(plugin.Route)
	require.NoError(t, db.Use(plugin))
	require.NoError(t, db.AutoMigrate(&Endpoint{}, &Comment{}, &Booking{}, &Suppression{}))

	cfg := printedConfig(s, s)
	for _, topic := range []string{"accounting", "warehouse", "webhook", "push", "credits", "prices"} {
		cfg.Topics[topic] = outbox.TopicConfig{Transport: s}
	}
	cfg.Topics["email"] = outbox.TopicConfig{Transport: s, Before: printedSuppression(db)}
	s.processor = (&rig.Rig{TB: t}).Processor(db, cfg)

	require.NoError(t, mountReports(s.webhooks, db, "whsec_"+base64.StdEncoding.EncodeToString([]byte(webhookSecret))))
	statuses, err := whatsapp.StatusHandler(whatsapp.StatusConfig{
		DB: db, Secrets: []string{webhookSecret}, Next: whatsapp.DiscardReplies,
	})
	require.NoError(t, err)
	s.webhooks.Handle("POST /webhooks/whatsapp", statuses)
	return s
}

// Send is the transport of all topics. A provider's ID is the topic and the recipient.
func (s *shop) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	if d.Topic == "whatsapp" && (d.Recipient == invalidNumber || d.Recipient == landline) {
		return refuse(ctx, d)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted = append(s.accepted, strings.TrimSpace(d.Topic+" "+d.Type+" "+d.Recipient))
	return d.Topic + ":" + d.Recipient, nil
}

// expect delivers everything that is due, which must be exactly these messages.
func (s *shop) expect(messages ...string) {
	s.Helper()
	for range 3 { // not ProcessAll, which would follow a loop of fallbacks forever
		summary := s.processor.ProcessOnce(s.Context())
		require.Zero(s, summary.Errors+summary.DeadLetterErrors)
	}
	require.ElementsMatch(s, messages, s.accepted)
	s.accepted = nil
}

func (s *shop) commit(steps ...func(tx *gorm.DB) error) {
	s.Helper()
	for _, step := range steps {
		require.NoError(s, s.db.Transaction(step))
	}
}

func (s *shop) post(provider, body string, header http.Header) {
	s.Helper()
	request := httptest.NewRequest("POST", "/webhooks/"+provider, strings.NewReader(body))
	request.Header = header
	response := httptest.NewRecorder()
	s.webhooks.ServeHTTP(response, request)
	require.Equal(s, http.StatusOK, response.Code)
}

func sign(text string) []byte {
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// Every request is repeated. The customer who books has no endpoints.
func (s *shop) ordersAndBookings() {
	require.NoError(s, s.db.Create([]Endpoint{{TenantID: "acme", URL: "crm"}, {TenantID: "acme", URL: "erp"}}).Error)
	for seat := range 2 {
		rig.Enqueue(s, s.db,
			outbox.Message{Type: "order.paid", IdempotencyKey: "order:1"},
			outbox.Message{Topic: "webhook", Type: "order.paid", TenantID: "acme", IdempotencyKey: "order:1"})
		booking, err := createBooking(s.db, Booking{ID: "8f0c", Seat: 12 + seat})
		require.NoError(s, err)
		require.Equal(s, Booking{ID: "8f0c", Seat: 12}, booking)
		require.NoError(s, enqueueReport(s.db, time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)))
		s.commit(func(tx *gorm.DB) error {
			_, err := redeemCoupon(tx, "0d1f6a4e-5b0c-4f0e-9a53-0c6f1d2b7e11")
			return err
		})
	}
	s.expect("accounting order.paid", "warehouse order.paid", "webhook order.paid crm",
		"webhook order.paid erp", "email weekly_report team@example.com", "credits coupon.redeemed")
}

func (s *shop) paymentsAndPrices() {
	for _, price := range []int{100, 120} {
		s.commit(func(tx *gorm.DB) error {
			receipt, err := confirmPayment(tx)
			require.NoError(s, err)
			require.Equal(s, price == 100, receipt.New)
			return updatePrice(tx, price)
		})
	}
	s.expect("email", "prices price.changed")
	require.Equal(s, "120", rig.Scalar[string](s, s.db,
		"SELECT payload FROM outbox WHERE topic = 'prices' AND status = 'sent'"))
}

func (s *shop) remindersAndDigests() {
	comment := func(tx *gorm.DB) error {
		return tx.Create(&Comment{ReaderID: "u7", ReaderEmail: "ada@example.com"}).Error
	}
	s.commit(scheduleReminder, cancelReminder)
	require.Zero(s, rig.Scalar[int](s, s.db,
		"SELECT count(*) FROM outbox WHERE type = 'payment_reminder' AND status <> 'cancelled'"))
	s.commit(scheduleReminder, sendLoginCode, comment, comment)
	outboxtest.Elapse(s, s.db, 11*time.Minute) // the login code expires
	s.commit(comment)
	s.expect()
	outboxtest.Elapse(s, s.db, 4*time.Minute)
	s.commit(comment, cancelReminder, scheduleReminder)
	s.expect("email digest ada@example.com", "push digest ada@example.com")
	outboxtest.Elapse(s, s.db, 23*time.Hour+50*time.Minute) // past the reminder's first time
	s.expect("email digest ada@example.com", "push digest ada@example.com")
	outboxtest.Elapse(s, s.db, 10*time.Minute)
	s.expect("email payment_reminder ana@example.com", "sms payment_reminder ana@example.com")

	_, err := outbox.Redact(s.db, outbox.CancelOptions{Filter: outbox.Filter{IdempotencyKey: "reminder:invoice-17"}})
	require.NoError(s, err)
	require.Zero(s, rig.Scalar[int](s, s.db,
		"SELECT count(*) FROM outbox WHERE status = 'sent' AND recipient = 'ana@example.com'"))
}

func (s *shop) fallbacks() {
	rig.Enqueue(s, s.db, outbox.Message{Type: "security_alert", Recipient: invalidNumber})
	alert := " security_alert " + invalidNumber
	s.expect("email"+alert, "sms"+alert, "sms"+alert) // the routed SMS, and the fallback
	redriven, err := outbox.Redrive(s.db, outbox.RedriveOptions{Filter: outbox.Filter{Topic: "whatsapp", Many: true}})
	require.NoError(s, err)
	require.EqualValues(s, 1, redriven)
	s.expect()

	// An operator corrects the number, and the right one is not on WhatsApp either.
	id := rig.Scalar[int64](s, s.db, "SELECT id FROM outbox WHERE topic = 'whatsapp'")
	s.commit(func(tx *gorm.DB) error {
		_, err := outbox.Revise(tx, id, outbox.Revision{Recipient: new(landline)})
		return err
	})
	_, err = outbox.Redrive(s.db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{id}}})
	require.NoError(s, err)
	s.expect("sms security_alert " + landline)

	rig.Enqueue(s, s.db, outbox.Message{Topic: "whatsapp", Type: "shipped", Recipient: plainPhone})
	s.expect("whatsapp shipped " + plainPhone)
	body := fmt.Sprintf(`{"entry":[{"changes":[{"value":{"statuses":[
		{"id":"whatsapp:%s","status":"failed","timestamp":"%d","errors":[{"code":131026}]}]}}]}]}`,
		plainPhone, time.Now().Unix())
	for range 2 {
		s.post("whatsapp", body, http.Header{"X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", sign(body))}})
	}
	s.expect("sms shipped " + plainPhone)
}

// bounce reports that the last email to a recipient has bounced.
func (s *shop) bounce(recipient, bounce string, at time.Time) {
	s.reportEmail(recipient, "email.bounced", bounce, at)
}

// reportEmail posts an event of Resend about the last email to a recipient.
func (s *shop) reportEmail(recipient, event, bounce string, at time.Time) {
	id := rig.Scalar[string](s, s.db,
		"SELECT external_id FROM outbox WHERE recipient = ? AND status = 'sent' ORDER BY id DESC LIMIT 1", recipient)
	body := fmt.Sprintf(`{"type":%q,"created_at":%q,"data":{"email_id":%q,"bounce":%s}}`,
		event, at.Format(time.RFC3339), id, bounce)
	now := time.Now().Unix()
	s.post("resend", body, http.Header{
		"Svix-Id": {"event"}, "Svix-Timestamp": {fmt.Sprint(now)},
		"Svix-Signature": {"v1," + base64.StdEncoding.EncodeToString(sign(fmt.Sprintf("event.%d.%s", now, body)))},
	})
}

func (s *shop) bounces() {
	const gone, hard = "gone@example.com", `{"type":"Permanent","subType":"General"}`
	const named = "Gil <Gone@example.com>"
	send := func(recipients ...string) {
		require.NoError(s, suppressAddresses(s.db))
		for _, to := range recipients {
			rig.Enqueue(s, s.db, outbox.Message{Topic: "email", Type: "news", Recipient: to})
		}
	}
	send(named, "full@example.com", "away@example.com", "busy@example.com")
	s.expect("email news "+named, "email news full@example.com", "email news away@example.com",
		"email news busy@example.com")
	earlier := time.Now().Add(-time.Minute)
	s.bounce(named, hard, earlier)
	s.bounce("full@example.com", `{"type":"Transient","subType":"MailboxFull"}`, earlier)
	s.bounce("away@example.com", `{"type":"Transient","subType":"General"}`, earlier)
	s.bounce("busy@example.com", `{"type":"Temporary","subType":"MailboxFull"}`, earlier)
	send(named, gone, "full@example.com", "away@example.com", "busy@example.com")
	s.expect("email news full@example.com", "email news away@example.com",
		"email news busy@example.com")

	// The mailbox is repaired, and later closed again.
	require.NoError(s, s.db.Model(&Suppression{Address: gone}).Update("reason", "").Error)
	send(gone)
	s.expect("email news " + gone)
	s.bounce(gone, hard, time.Now())
	send(gone)
	s.expect()

	// The provider withholds an email because of its own list, and another for a fault of its own.
	send("listed@example.com", "unlucky@example.com")
	s.expect("email news listed@example.com", "email news unlucky@example.com")
	s.reportEmail("listed@example.com", "email.suppressed", "{}", time.Now())
	s.reportEmail("unlucky@example.com", "email.failed", "{}", time.Now())
	send("listed@example.com", "unlucky@example.com")
	s.expect("email news unlucky@example.com")
}
