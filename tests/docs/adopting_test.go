package docs

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

type User struct {
	ID          int64
	Email, Name string
}

// App is the application of docs/existing-application.md.
type App struct {
	db     *gorm.DB
	mailer *welcomeMailer
}

// welcomeMailer stands in for the application's own code for sending email.
type welcomeMailer struct {
	mu   sync.Mutex
	down bool
	sent []string
}

func (m *welcomeMailer) SendWelcome(_ context.Context, address, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down {
		return errors.New("the mail server is down")
	}
	m.sent = append(m.sent, name+" <"+address+">")
	return nil
}

func (a *App) signUpDirectly(ctx context.Context, user *User) error {
	if err := a.db.WithContext(ctx).Create(user).Error; err != nil {
		return err
	}
	return a.mailer.SendWelcome(ctx, user.Email, user.Name)
}

type Welcome struct{ Name string }

func (a *App) sendWelcome(ctx context.Context, d outbox.Delivery) (string, error) {
	welcome, err := outbox.Decode[Welcome](d)
	if err != nil {
		return "", err
	}
	return "", a.mailer.SendWelcome(ctx, d.Recipient, welcome.Name)
}

func (a *App) newProcessor() (*outbox.Processor, error) {
	if err := a.db.Use(outbox.Plugin{}); err != nil {
		return nil, err
	}
	return outbox.NewProcessor(a.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"welcome": outbox.TransportFunc(a.sendWelcome)},
		Retention:  outbox.Retention{Sent: 30 * 24 * time.Hour},
	})
}

func deliverDue(ctx context.Context, processor *outbox.Processor) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	return processor.ProcessAll(ctx).Err()
}

func (a *App) signUp(ctx context.Context, user *User) error {
	return a.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(user).Error; err != nil {
			return err
		}
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "welcome", Recipient: user.Email, Payload: Welcome{Name: user.Name},
		})
		return err
	})
}

func TestSwitchingAnApplicationOver(t *testing.T) {
	ctx := t.Context()
	user := func(name string) *User { return &User{Name: name, Email: name + "@example.com"} }
	a := &App{db: rig.OpenSQLite(t, gorm.Config{}), mailer: &welcomeMailer{down: true}}
	require.NoError(t, a.db.AutoMigrate(&User{}))
	require.Error(t, a.signUpDirectly(ctx, user("lost")))
	require.EqualValues(t, 1, rig.Count(t, a.db, "users"), "the user exists, and never gets an email")

	processor, err := a.newProcessor()
	require.NoError(t, err)
	require.NoError(t, a.signUp(ctx, user("new")), "the outage does not fail the request")
	require.NoError(t, deliverDue(ctx, processor), "nor the job")

	a.mailer.down = false
	require.NoError(t, a.signUpDirectly(ctx, user("old")), "an old replica, or one that was rolled back")
	outboxtest.Elapse(t, a.db, time.Minute)
	require.NoError(t, deliverDue(ctx, processor))
	require.ElementsMatch(t, []string{"old <old@example.com>", "new <new@example.com>"}, a.mailer.sent)

	pool, err := a.db.DB()
	require.NoError(t, err)
	require.NoError(t, pool.Close())
	require.Error(t, deliverDue(ctx, processor))
}

func TestTheGuideNamesEveryTable(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "../../docs/concepts.md"), "\n## Tables\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var named []string
	for _, span := range codeSpan.FindAllString(section, -1) {
		if name := strings.Trim(span, "`"); strings.HasPrefix(name, "outbox") {
			named = append(named, name)
		}
	}
	tables, err := rig.New(t).DB.Migrator().GetTables()
	require.NoError(t, err)
	require.ElementsMatch(t, tables, named)
}

// A signature of the body holds if it is made before Enqueue for Bytes, or in Headers for JSON.
func TestWhichBodyAWebhookHas(t *testing.T) {
	const body = `{"user": 7, "id": 1}`
	type request struct{ body, signed string }
	received := make(chan request, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		received <- request{string(got), r.Header.Get("Signed")}
	}))
	defer server.Close()
	address := netip.MustParseAddrPort(server.Listener.Addr().String())
	transport, err := webhook.New(webhook.Config{
		Format: wire.Payload,
		Headers: func(_ context.Context, d outbox.Delivery) (http.Header, error) {
			return http.Header{"Signed": {string(d.Payload)}}, nil
		},
		AllowHTTP: true, Ports: []int{int(address.Port())},
		AllowedNetworks: []netip.Prefix{netip.PrefixFrom(address.Addr(), 32)},
	})
	require.NoError(t, err)
	db := rig.New(t).DB
	send := func(payload any) request {
		rig.Enqueue(t, db, outbox.Message{Topic: "webhook", Recipient: server.URL, Payload: payload})
		require.Equal(t, 1, outboxtest.Drain(t, db, map[string]outbox.Transport{"webhook": transport}).Sent)
		return <-received
	}

	raw := send(json.RawMessage(body))
	require.Equal(t, `{"id": 1, "user": 7}`, raw.body)
	require.Equal(t, raw.body, raw.signed)
	require.Equal(t, body, send(outbox.Bytes{ContentType: "application/json", Data: []byte(body)}).body)
}
