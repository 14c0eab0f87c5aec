package invoices

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// setUp is what a program does at its start. It then passes the result to outbox.NewProcessor.
func setUp(
	db *gorm.DB, mux *http.ServeMux, account postmark.Config, password string, hooks webhook.Config,
) (cfg outbox.ProcessorConfig, err error) {
	if err := db.Use(Plugin); err != nil {
		return cfg, err
	}
	if err := db.AutoMigrate(&Tenant{}, &Customer{}, &Invoice{}); err != nil {
		return cfg, err
	}
	reports, err := postmark.StatusHandler(postmark.StatusConfig{
		DB: db, Username: "postmark", Password: password,
	})
	if err != nil {
		return cfg, err
	}
	mux.Handle("POST /reports/postmark", reports)
	mux.Handle("POST /payments", PaymentHandler(db)) // behind a check of the signature
	sender, err := postmark.New(account)
	if err != nil {
		return cfg, err
	}
	return Config(db, email.Config{From: "billing@example.com", Sender: sender}, hooks)
}

// service is the package on SQLite, with an imitation of Postmark and of the tenants' endpoints.
type service struct {
	*testing.T
	db  *gorm.DB
	mux *http.ServeMux
	cfg outbox.ProcessorConfig

	mu     sync.Mutex
	down   bool // Postmark and the endpoints respond with 503
	emails []posted
	hooks  []string // the path, the type and the data of each
}

// posted is an email as Postmark gets it.
type posted struct {
	To, Cc, Subject string
	Metadata        map[string]string
	Attachments     []struct {
		Name, ContentType string
		Content           []byte
	}
}

const inactive = "inactive@example.com" // Postmark refuses it

func newService(t *testing.T) *service {
	s := &service{T: t, db: sqlitetest.OpenEmpty(t), mux: http.NewServeMux()}
	server := httptest.NewServer(http.HandlerFunc(s.respond))
	t.Cleanup(server.Close)
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	var err error
	s.cfg, err = setUp(s.db, s.mux, postmark.Config{ServerToken: "token", BaseURL: server.URL}, "password",
		webhook.Config{
			AllowHTTP: true, Ports: []int{int(at.Port())},
			AllowedNetworks: []netip.Prefix{netip.PrefixFrom(at.Addr(), at.Addr().BitLen())},
		})
	require.NoError(t, err)
	for _, id := range []string{"north", "south"} {
		secret := "whsec_" + strings.Repeat(id[:4], 8)
		require.NoError(t, s.db.Create(&Tenant{id, server.URL + "/" + id, secret}).Error)
	}
	return s
}

func (s *service) respond(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	assert.NoError(s, err)
	var e posted
	var event struct {
		Type string
		Data map[string]int
	}
	switch {
	case s.down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path != "/email":
		assert.NoError(s, json.Unmarshal(body, &event))
		assert.NotEmpty(s, r.Header.Get("webhook-signature"))
		s.hooks = append(s.hooks, fmt.Sprintf("%s %s %v", r.URL.Path, event.Type, event.Data))
	case assert.NoError(s, json.Unmarshal(body, &e)) && bare(e.To) == inactive:
		w.WriteHeader(http.StatusUnprocessableEntity)
		fmt.Fprintf(w, `{"ErrorCode": 406, "Message": "Found inactive addresses: %s."}`, inactive)
	default:
		s.emails = append(s.emails, e)
		fmt.Fprintf(w, `{"MessageID": %q}`, e.Metadata["outbox"])
	}
}

func bare(mailbox string) string {
	if parsed, err := mail.ParseAddress(mailbox); err == nil {
		return parsed.Address
	}
	return mailbox
}

func (s *service) setDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

// after lets d pass in the outbox, delivers, and returns the address and subject of each new email.
func (s *service) after(d time.Duration) (emails []string) {
	s.Helper()
	before := len(s.emails)
	if d > 0 {
		outboxtest.Elapse(s, s.db, d)
	}
	require.Zero(s, outboxtest.DrainWith(s, s.db, s.cfg).DeadLetterErrors)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.emails[before:] {
		emails = append(emails, bare(e.To)+": "+e.Subject)
	}
	return emails
}

// emailsByDay delivers once a day, and returns the emails by the number of the day.
func (s *service) emailsByDay(days int) map[int][]string {
	s.Helper()
	all := map[int][]string{}
	outboxtest.Elapse(s, s.db, time.Minute) // no reminder is due at the very end of a day
	for n := 1; n <= days; n++ {
		if emails := s.after(day); emails != nil {
			all[n] = emails
		}
	}
	return all
}

func (s *service) customer(tenant, address string) Customer {
	c := Customer{TenantID: tenant, Email: address}
	require.NoError(s, s.db.Create(&c).Error)
	return c
}

func invoice(c Customer, number string, dueIn time.Duration) *Invoice {
	return &Invoice{
		TenantID: c.TenantID, CustomerID: c.ID, Number: number, Accountant: "books@example.com",
		Cents: 5000, DueAt: time.Now().Add(dueIn), PDF: []byte("%PDF " + number),
	}
}

func (s *service) issue(c Customer, number string, dueIn time.Duration) Invoice {
	inv := invoice(c, number, dueIn)
	require.NoError(s, Issue(s.db, inv))
	return *inv
}

func (s *service) post(path string, body any) (status int) {
	text, err := json.Marshal(body)
	assert.NoError(s, err)
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(string(text)))
	r.SetBasicAuth("postmark", "password")
	w := httptest.NewRecorder()
	s.mux.ServeHTTP(w, r)
	return w.Code
}

func (s *service) pay(id string, inv Invoice, cents int64) {
	assert.Equal(s, http.StatusOK, s.post("/payments", Payment{id, inv.TenantID, inv.ID, cents}))
}

// bounce reports a bounce of an email as Postmark does.
func (s *service) bounce(e posted, kind string) {
	require.Equal(s, http.StatusOK, s.post("/reports/postmark", map[string]any{
		"RecordType": "Bounce", "Type": kind, "BouncedAt": time.Now(), "Email": bare(e.To),
		"MessageID": e.Metadata["outbox"], "Metadata": e.Metadata,
	}))
}

func (s *service) flagged(c Customer) bool {
	require.NoError(s, s.db.Take(&c).Error)
	return c.BadEmail
}
