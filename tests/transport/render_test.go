package transport

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/lib/pq"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// rendering returns an outbox with an email and two WhatsApp messages, and its processor, whose
// Render, Params and Content return the error of query.
func rendering(t *testing.T, log io.Writer, query func() error) (*gorm.DB, *outbox.Processor) {
	t.Helper()
	mail, err := email.New(email.Config{
		From: "orders@shop.example",
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Digest", Text: "Hello"}, query()
		},
		Sender: email.SenderFunc(func(context.Context, email.Email) (string, error) { return "", nil }),
	})
	require.NoError(t, err)
	chat, err := whatsapp.New(whatsapp.Config{
		Credentials: func(context.Context, string) (*whatsapp.Credentials, error) {
			return &whatsapp.Credentials{PhoneNumberID: "1", Token: "token"}, nil
		},
		Params: func(context.Context, outbox.Delivery) (whatsapp.Template, error) {
			return whatsapp.Template{Language: "en"}, query()
		},
		Content: func(_ context.Context, d outbox.Delivery) (json.RawMessage, error) {
			if d.Type != "reply" {
				return nil, nil
			}
			return json.RawMessage(`"Hello"`), query()
		},
		Sender: whatsapp.SenderFunc(
			func(context.Context, whatsapp.Credentials, whatsapp.Message) (string, error) { return "", nil }),
	})
	require.NoError(t, err)
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, outbox.Message{Topic: "email", Type: "digest", Recipient: "ana@example.test"},
		outbox.Message{Topic: "whatsapp", Type: "digest", Recipient: "+34600000001"},
		outbox.Message{Topic: "whatsapp", Type: "reply", Recipient: "+34600000002"})
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": mail, "whatsapp": chat},
		Logger:     slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	require.NoError(t, err)
	return db, p
}

// requireAfterRender checks the status of messages whose Render, Params or Content returns cause.
func requireAfterRender(t *testing.T, want outbox.Status, cause error) {
	t.Helper()
	require.Error(t, cause)
	t.Logf("%T: %v", cause, cause)
	db, p := rendering(t, io.Discard, func() error { return cause })
	require.Equal(t, 3, p.ProcessOnce(t.Context()).Claimed)
	require.Equal(t, 3, rig.Scalar[int](t, db, `SELECT count(*) FROM outbox WHERE status = ? AND attempts = 1
		AND last_error_category = 'template' AND unknown_since IS NULL`, want), "%s after %v", want, cause)
}

func TestOnlyATransientErrorOfRenderIsRetried(t *testing.T) {
	_, noFile := os.Open(t.TempDir() + "/missing")
	_, badURL := url.ParseRequestURI(t.Name())
	nilCause := fmt.Errorf("parse: %w", (*time.ParseError)(nil))
	for _, cause := range []error{errors.New("no such order"), gorm.ErrRecordNotFound, noFile, badURL, io.EOF, nilCause} {
		requireAfterRender(t, outbox.StatusRejected, cause)
	}
	marked := &policy.Failure{Category: policy.CategoryTemplate, Class: policy.Transient, Err: noFile}
	full := &mysqldriver.MySQLError{Number: 1040} // a full server sends no SQLSTATE
	for _, cause := range []error{context.DeadlineExceeded, context.Canceled, marked, full} {
		requireAfterRender(t, outbox.StatusPending, cause)
	}
}

func TestAQueryOfRenderIsRetriedAfterAnOutage(t *testing.T) {
	through := func(t *testing.T, addr string) *proxy.Proxy {
		link, err := proxy.New(addr)
		require.NoError(t, err)
		t.Cleanup(link.Close)
		return link
	}
	check := func(t *testing.T, db *gorm.DB, link *proxy.Proxy, sleep string, interrupted ...string) {
		query := func(db *gorm.DB, sql string) error { return db.Raw(sql).Scan(&[]map[string]any{}).Error }
		requireAfterRender(t, outbox.StatusRejected, query(db, "SELECT (SELECT 1 UNION SELECT 2)"))
		for _, sql := range interrupted {
			requireAfterRender(t, outbox.StatusPending, query(db, sql))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		requireAfterRender(t, outbox.StatusPending, query(db.WithContext(ctx), sleep))

		tx := db.Begin() // which cannot move to another connection
		require.NoError(t, tx.Error)
		defer tx.Rollback()
		link.BeforeNextReply(link.Cut)
		for range 2 {
			requireAfterRender(t, outbox.StatusPending, query(tx, "SELECT 1"))
		}
		link.Refuse(true)
		requireAfterRender(t, outbox.StatusPending, query(db, "SELECT 1"))
	}
	t.Run("postgres", func(t *testing.T) {
		r := rig.New(t)
		link := through(t, r.Addr())
		check(t, r.Open(rig.Through(link.Addr())), link, "SELECT pg_sleep(1)",
			"SELECT pg_terminate_backend(pg_backend_pid())", "SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(1)")
	})
	t.Run("mariadb", func(t *testing.T) {
		cfg, err := mysqldriver.ParseDSN(rig.NewMariaDB(t).DSN)
		require.NoError(t, err)
		link := through(t, cfg.Addr)
		cfg.Addr = link.Addr()
		check(t, rig.OpenGorm(t, mysql.Open(cfg.FormatDSN()), gorm.Config{}), link, "SELECT sleep(1)",
			"KILL connection_id()", "KILL QUERY connection_id()")
	})
}

// A proxy without a server accepts the connection, and hangs up during the TLS negotiation.
func TestARenderIsRetriedIfAProxyHangsUp(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.ReadFull(conn, make([]byte, 8)) // an unread request would cause a reset
			_ = conn.Close()
		}
	}()
	dialector := postgres.Open("postgres://app@" + listener.Addr().String() + "/app?sslmode=require")
	db := rig.OpenGorm(t, dialector, gorm.Config{DisableAutomaticPing: true})
	requireAfterRender(t, outbox.StatusPending, db.Exec("SELECT 1").Error)
}

func TestARenderIsRetriedAfterAFailedHandshake(t *testing.T) {
	server, _, _ := strings.Cut(rig.CreateDatabase(t), "?")
	for _, settings := range []string{
		"sslmode=disable&target_session_attrs=read-write&default_transaction_read_only=on",
		"sslmode=require", // this server has no TLS
	} {
		db := rig.OpenGorm(t, postgres.Open(server+"?"+settings), gorm.Config{DisableAutomaticPing: true})
		requireAfterRender(t, outbox.StatusPending, db.Exec("SELECT 1").Error)
	}
}

func TestARenderWithLibPQIsRetriedAfterAFailedHandshake(t *testing.T) {
	server, err := url.Parse(rig.CreateDatabase(t))
	require.NoError(t, err)
	const readOnly = "sslmode=disable target_session_attrs=read-write default_transaction_read_only=on"
	for _, settings := range []string{
		readOnly,
		readOnly + " host=" + server.Hostname() + "," + server.Hostname(),
		"sslmode=disable target_session_attrs=read-only",
		"sslmode=disable target_session_attrs=standby",
		"sslmode=require", // this server has no TLS
	} {
		connector, err := pq.NewConnector(fmt.Sprintf("host=%s port=%s user=%s dbname=%s %s",
			server.Hostname(), server.Port(), server.User.Username(), server.Path[1:], settings))
		require.NoError(t, err)
		dialector := postgres.New(postgres.Config{Conn: sql.OpenDB(connector)})
		db := rig.OpenGorm(t, dialector, gorm.Config{DisableAutomaticPing: true})
		requireAfterRender(t, outbox.StatusPending, db.Exec("SELECT 1").Error)
	}
}

// GORM wraps the error of its rollback, and keeps only the text of the write's own.
func TestAWriteOfRenderIsRetriedIfItLosesItsTransaction(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	rig.Exec(t, db, "CREATE TABLE links (used boolean)")
	write := func(db *gorm.DB, value string) error {
		return db.Table("links").Create(map[string]any{"used": gorm.Expr(value)}).Error
	}
	requireAfterRender(t, outbox.StatusPending, write(db, "pg_terminate_backend(pg_backend_pid())"))

	finished := db.Begin()
	require.NoError(t, finished.Commit().Error)
	requireAfterRender(t, outbox.StatusRejected, write(finished, "true"))
}
