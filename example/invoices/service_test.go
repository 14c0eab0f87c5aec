package invoices

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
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

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// service is the package on SQLite, with an imitation of Postmark and of the tenants' endpoints.
type service struct {
	*testing.T
	db  *gorm.DB
	mux *http.ServeMux
	cfg outbox.ProcessorConfig

	secrets map[string]string // by the path of the endpoint that verifies with it

	mu       sync.Mutex
	down     bool         // Postmark and the endpoints respond with 503
	refusing bool         // Postmark refuses every recipient
	onAccept func(posted) // if set, runs before Postmark responds
	emails   []posted
	hooks    []string // the path, the type and the data of each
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
	s := &service{T: t, db: sqlitetest.OpenEmpty(t), mux: http.NewServeMux(), secrets: map[string]string{}}
	server := httptest.NewServer(http.HandlerFunc(s.respond))
	t.Cleanup(server.Close)
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	var err error
	s.cfg, err = SetUp(s.db, s.mux, Settings{
		From:           "billing@example.com",
		Postmark:       postmark.Config{ServerToken: "token", BaseURL: server.URL},
		ReportPassword: "password",
		Webhooks: webhook.Config{
			AllowHTTP:       true,
			Ports:           []int{int(at.Port())},
			AllowedNetworks: []netip.Prefix{netip.PrefixFrom(at.Addr(), at.Addr().BitLen())},
		},
		CheckSignature: checkSignature,
	})
	require.NoError(t, err)
	for _, id := range []string{"north", "south"} {
		secret := "whsec_" + strings.Repeat(id[:4], 8)
		require.NoError(t, s.db.Create(&Tenant{id, server.URL + "/" + id, secret}).Error)
		s.secrets["/"+id] = secret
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
		assert.Equal(s, s.signature(r, body), r.Header.Get("webhook-signature"))
		s.hooks = append(s.hooks, fmt.Sprintf("%s %s %v", r.URL.Path, event.Type, event.Data))
	case assert.NoError(s, json.Unmarshal(body, &e)) && (s.refusing || bare(e.To) == inactive):
		w.WriteHeader(http.StatusUnprocessableEntity)
		fmt.Fprintf(w, `{"ErrorCode": 406, "Message": "Found inactive addresses: %s."}`, bare(e.To))
	default:
		s.emails = append(s.emails, e)
		if s.onAccept != nil {
			s.onAccept(e)
		}
		fmt.Fprintf(w, `{"MessageID": %q}`, e.Metadata["outbox"])
	}
}

// signature returns the signature that an endpoint expects, according to Standard Webhooks.
func (s *service) signature(r *http.Request, body []byte) string {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(s.secrets[r.URL.Path], "whsec_"))
	assert.NoError(s, err)
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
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

func (s *service) setRefusing(refusing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusing = refusing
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
	r.Header.Set("Signature", "valid")
	w := httptest.NewRecorder()
	s.mux.ServeHTTP(w, r)
	return w.Code
}

func (s *service) pay(id string, inv Invoice, cents int64) {
	assert.Equal(s, http.StatusOK, s.post("/payments", Payment{id, inv.TenantID, inv.ID, cents}))
}

// bounce reports a bounce of an email as Postmark does.
func (s *service) bounce(e posted, kind string) {
	assert.Equal(s, http.StatusOK, s.post("/reports/postmark", map[string]any{
		"RecordType": "Bounce", "Type": kind, "BouncedAt": time.Now(), "Email": bare(e.To),
		"MessageID": e.Metadata["outbox"], "Metadata": e.Metadata,
	}))
}

func (s *service) flagged(c Customer) bool {
	return s.stored(c).BadEmail
}

// checkSignature stands in for the check that a payment provider's library would make.
func checkSignature(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Signature") != "valid" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// stored returns the customer's row.
func (s *service) stored(c Customer) Customer {
	var row Customer
	require.NoError(s, primary(s.Context(), s.db).Take(&row, c.ID).Error)
	return row
}

// redrive does what "outbox redrive --all" does.
func (s *service) redrive() {
	_, err := outbox.Redrive(s.db, outbox.RedriveOptions{Filter: outbox.Filter{All: true}})
	require.NoError(s, err)
}

// addStaleReplica sends reads to a copy of the tenants and customers, which never catches up.
func (s *service) addStaleReplica() {
	var tenants []Tenant
	var customers []Customer
	require.NoError(s, s.db.Find(&tenants).Error)
	require.NoError(s, s.db.Find(&customers).Error)

	replica := sqlitetest.OpenEmpty(s)
	require.NoError(s, replica.AutoMigrate(&Tenant{}, &Customer{}, &Invoice{}))
	require.NoError(s, replica.Create(tenants).Error)
	require.NoError(s, replica.Create(customers).Error)
	require.NoError(s, s.db.Use(dbresolver.Register(dbresolver.Config{
		Replicas: []gorm.Dialector{&sqlite.Dialector{Conn: replica.ConnPool}},
	})))
}
