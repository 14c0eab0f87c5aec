package docs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/textproto"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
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
	log    *slog.Logger
}

// welcomeMailer stands in for the application's own code for sending email.
type welcomeMailer struct {
	mu   sync.Mutex
	err  error
	sent []string
}

func (m *welcomeMailer) SendWelcome(_ context.Context, address, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return m.err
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
	if err = a.mailer.SendWelcome(ctx, d.Recipient, welcome.Name); err != nil {
		a.log.Error("cannot send welcome", "id", d.ID, "error", err) // the outbox omits the text
	}
	var reply *textproto.Error
	if errors.As(err, &reply) && strings.HasPrefix(reply.Msg, "5.1.1 ") { // unknown mailbox
		err = policy.Failure{Category: policy.CategoryNumber, Code: "5.1.1"} // not retried
	}
	return "", err
}

func (a *App) newProcessor() (*outbox.Processor, error) {
	if err := a.db.Use(outbox.Plugin{}); err != nil {
		return nil, err
	}
	return outbox.NewProcessor(a.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"welcome": outbox.TransportFunc(a.sendWelcome)},
		Retention:  outbox.Retention{Sent: 30 * 24 * time.Hour, Dead: 90 * 24 * time.Hour},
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

// newApp returns an application whose mailer fails with err.
func newApp(t *testing.T, err error, log io.Writer) *App {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.AutoMigrate(&User{}))
	return &App{db: db, mailer: &welcomeMailer{err: err}, log: slog.New(slog.NewTextHandler(log, nil))}
}

func TestTheWrapperKeepsTheReasonForAFailure(t *testing.T) {
	for reply, want := range map[textproto.Error]outbox.Summary{
		{Code: 535, Msg: "5.7.8 Wrong password"}:  {Claimed: 1, Retried: 1},
		{Code: 550, Msg: "5.7.1 Relaying denied"}: {Claimed: 1, Retried: 1},
		{Code: 550, Msg: "5.1.1 No such user"}:    {Claimed: 1, Rejected: 1},
	} {
		var log strings.Builder
		a := newApp(t, fmt.Errorf("send: %w", &reply), &log)
		processor, err := a.newProcessor()
		require.NoError(t, err)
		require.NoError(t, a.signUp(t.Context(), &User{Email: "ana@example.com"}))
		require.Equal(t, want, rig.Counts(processor.ProcessAll(t.Context())), reply.Msg)
		require.Contains(t, log.String(), reply.Msg)
		rejected, err := outbox.Count(a.db, outbox.Filter{Category: string(policy.CategoryNumber)})
		require.NoError(t, err)
		require.EqualValues(t, want.Rejected, rejected)
	}
}

func TestTheApplicationKeepsNoDeadRecordForEver(t *testing.T) {
	a := newApp(t, &textproto.Error{Code: 550, Msg: "5.1.1 No such user"}, io.Discard)
	processor, err := a.newProcessor()
	require.NoError(t, err)
	require.NoError(t, a.signUp(t.Context(), &User{Email: "ana@example.com"}))
	require.Equal(t, 1, processor.ProcessAll(t.Context()).Rejected)
	const longAgo = "2020-01-01 00:00:00.000+00:00"
	rig.Exec(t, a.db, "UPDATE outbox SET created_at = ?, due_at = ?, dead_at = ?", longAgo, longAgo, longAgo)
	(&rig.Rig{TB: t, DB: a.db}).Start(processor)
	rig.Await(t, "retention", func() bool { return rig.Count(t, a.db, "outbox") == 0 })
}

func TestADeletedAccountIsErasedAfterTheCommit(t *testing.T) {
	a := newApp(t, nil, io.Discard)
	processor, err := a.newProcessor()
	require.NoError(t, err)
	user := &User{Email: "ana@example.com"}
	require.NoError(t, a.signUp(t.Context(), user))
	erasure := outbox.CancelOptions{Filter: outbox.Filter{Recipient: user.Email}}
	require.NoError(t, a.db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Redact(tx, erasure)
		require.ErrorIs(t, err, outbox.ErrInvalid)
		return tx.Delete(user).Error
	}))
	erased, err := outbox.Redact(a.db, erasure)
	require.NoError(t, err)
	require.EqualValues(t, 1, erased)
	require.Zero(t, processor.ProcessAll(t.Context()).Claimed)
}

// The next test's user gets the same ID, and so its message gets the same idempotency key.
func TestATestResetMustEmptyTheTables(t *testing.T) {
	db := newApp(t, nil, io.Discard).db
	require.NoError(t, db.Use(outbox.Plugin{}))
	welcome := outbox.Message{Topic: "welcome", IdempotencyKey: "welcome:1"}
	require.True(t, rig.Enqueue(t, db, welcome)[0].New)
	require.False(t, rig.Enqueue(t, db, welcome)[0].New, "if the reset skips the tables")

	tables, err := db.Migrator().GetTables()
	require.NoError(t, err)
	for _, table := range tables {
		rig.Exec(t, db, "DELETE FROM "+table)
	}
	require.True(t, rig.Enqueue(t, db, welcome)[0].New)
	mailer := map[string]outbox.Transport{"welcome": &rig.Mailbox{}}
	require.Equal(t, 1, outboxtest.Drain(t, db, mailer).Sent)
}

func TestSwitchingAnApplicationOver(t *testing.T) {
	ctx := t.Context()
	user := func(name string) *User { return &User{Name: name, Email: name + "@example.com"} }
	a := newApp(t, errors.New("the mail server is down"), io.Discard)
	require.Error(t, a.signUpDirectly(ctx, user("lost")))
	require.EqualValues(t, 1, rig.Count(t, a.db, "users"), "the user exists, and never gets an email")

	processor, err := a.newProcessor()
	require.NoError(t, err)
	require.NoError(t, a.signUp(ctx, user("new")), "the outage does not fail the request")
	require.NoError(t, deliverDue(ctx, processor), "nor the job")

	a.mailer.err = nil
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
