package security

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// What must not be seen.
const (
	secret  = "secret-123"
	address = "ana@example.test"
)

// transcript collects what loggers write.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write implements io.Writer.
func (w *transcript) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

// String gives what was written so far.
func (w *transcript) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// verbose makes GORM log every statement in full, as it logs slow ones.
func verbose(w *transcript) gorm.Config {
	return gorm.Config{
		Logger: logger.New(log.New(w, "", 0), logger.Config{SlowThreshold: time.Nanosecond, LogLevel: logger.Info}),
	}
}

// private is a message whose every text is private.
func private(kind string) outbox.Message {
	return outbox.Message{
		Topic: "email", Type: kind, Recipient: address, TenantID: "t", IdempotencyKey: kind + " " + address,
		Payload: map[string]string{"password": secret, "to": address},
		Headers: map[string]string{"authorization": secret},
	}
}

// loggedDatabase is a database with loggers that all write to one transcript.
type loggedDatabase struct {
	db   *gorm.DB
	logs *transcript
}

// eachLoggedDatabase runs the test on each engine. The default loggers of GORM and of Go write to
// the transcript too.
func eachLoggedDatabase(t *testing.T, test func(t *testing.T, w loggedDatabase)) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			logs := &transcript{}
			gormDefault, slogDefault, writer := logger.Default, slog.Default(), log.Writer()
			logger.Default = verbose(logs).Logger
			slog.SetDefault(slog.New(slog.NewTextHandler(logs, &slog.HandlerOptions{Level: slog.LevelDebug})))
			log.SetOutput(logs)
			t.Cleanup(func() {
				logger.Default = gormDefault
				slog.SetDefault(slogDefault)
				log.SetOutput(writer)
			})
			db := engine.Open(t, verbose(logs))
			require.NoError(t, db.Exec("SELECT 'control'").Error)
			require.Contains(t, logs.String(), "SELECT 'control'", "the log is heard")
			require.NoError(t, db.Use(outbox.Plugin{}))
			test(t, loggedDatabase{db, logs})
		})
	}
}

// debug is a logger for a processor that drops nothing.
func (w loggedDatabase) debug() *slog.Logger {
	return slog.New(slog.NewJSONHandler(w.logs, &slog.HandlerOptions{Level: slog.LevelDebug, AddSource: true}))
}

// processor sends everything to the transport and logs at debug level.
func (w loggedDatabase) processor(t *testing.T, transport outbox.TransportFunc) *outbox.Processor {
	t.Helper()
	p, err := outbox.NewProcessor(w.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": transport}, Lease: 5 * time.Second, Timeout: time.Second,
		BatchSize:   4,
		Concurrency: 4, Logger: w.debug(),
	})
	require.NoError(t, err)
	return p
}

// requireHidden requires that logs, texts of errors and the given texts show nothing private.
func (w loggedDatabase) requireHidden(t *testing.T, texts ...any) {
	t.Helper()
	for _, text := range append(texts, w.logs) {
		shown := fmt.Sprintf("%v %+v %s", text, text, text)
		require.NotContains(t, shown, secret)
		require.NotContains(t, shown, address)
		require.NotContains(t, shown, "example.test")
	}
}

func TestNothingPrivateIsLogged(t *testing.T) {
	answers := map[string]outbox.TransportFunc{
		"sent": func(context.Context, outbox.Delivery) (string, error) { return "ok", nil },
		"text": func(_ context.Context, d outbox.Delivery) (string, error) {
			return "", fmt.Errorf("550 %s: no such user, payload %s", d.Recipient, d.Payload)
		},
		"failure": func(_ context.Context, d outbox.Delivery) (string, error) {
			return "", &policy.Failure{
				Category: policy.CategoryRejected, Code: "550", Err: errors.New("no " + d.Recipient),
			}
		},
		"joined": func(_ context.Context, d outbox.Delivery) (string, error) {
			return "", errors.Join(
				errors.New(secret),
				fmt.Errorf("%s: %w", d.Recipient, policy.Failure{Category: policy.CategoryNetwork, Code: "reset"}),
			)
		},
		"panic": func(_ context.Context, d outbox.Delivery) (string, error) {
			panic("no " + d.Recipient + string(d.Payload))
		},
		"panic error": func(_ context.Context, d outbox.Delivery) (string, error) { panic(errors.New(d.Recipient)) },
		"panic value": func(_ context.Context, d outbox.Delivery) (string, error) { panic(d) },
		"timeout": func(ctx context.Context, d outbox.Delivery) (string, error) {
			<-ctx.Done()
			return "", fmt.Errorf("%s: %w", d.Recipient, ctx.Err())
		},
	}
	eachLoggedDatabase(t, func(t *testing.T, w loggedDatabase) {
		for kind := range answers {
			rig.Enqueue(t, w.db, private(kind), private("last "+kind))
			rig.Enqueue(t, w.db, private(kind))
		}
		mustExecQuietly(t, w.db, "UPDATE outbox SET max_attempts = 1 WHERE type LIKE 'last %'")
		p := w.processor(t, func(ctx context.Context, d outbox.Delivery) (string, error) {
			return answers[strings.TrimPrefix(d.Type, "last ")](ctx, d)
		})
		total := outbox.Summary{}
		for round := p.ProcessOnce(t.Context()); round.Claimed > 0; round = p.ProcessOnce(t.Context()) {
			w.requireHidden(t, round)
			total.Sent, total.Retried = total.Sent+round.Sent, total.Retried+round.Retried
			total.Failed, total.Rejected = total.Failed+round.Failed, total.Rejected+round.Rejected
		}
		require.Equal(t, outbox.Summary{Sent: 2, Retried: 6, Failed: 6, Rejected: 2}, total)
		w.requireHidden(t)
		require.Contains(t, w.logs.String(), `"category":"rejected","code":"550"`, "what an operator needs is there")
		for _, r := range rig.Records(t, w.db.Session(&gorm.Session{Logger: logger.Discard})) {
			if r.Status == outbox.StatusSent {
				continue
			}
			require.NotEmpty(t, *r.LastErrorCategory)
			require.NotEmpty(t, r.History)
			require.Nil(t, r.LastErrorText)
			w.requireHidden(t, *r.LastErrorCategory, r.History)
			if r.LastErrorCode != nil {
				w.requireHidden(t, *r.LastErrorCode)
			}
		}
	})
}

// mustExecQuietly runs a statement of the test's own.
func mustExecQuietly(t *testing.T, db *gorm.DB, statement string) {
	t.Helper()
	rig.Exec(t, db.Session(&gorm.Session{Logger: logger.Discard}), statement)
}

func TestNothingPrivateInErrors(t *testing.T) {
	eachLoggedDatabase(t, func(t *testing.T, w loggedDatabase) {
		_, err := outbox.Enqueue(w.db, private("x"))
		require.ErrorIs(t, err, outbox.ErrNoTransaction)
		w.requireHidden(t, err)
		tx := rig.Begin(t, w.db)
		for name, spoil := range map[string]func(m *outbox.Message){
			"payload":   func(m *outbox.Message) { m.Payload = map[string]string{"a": secret + address + "\x00"} },
			"raw":       func(m *outbox.Message) { m.Payload = []byte(secret) },
			"marshaler": func(m *outbox.Message) { m.Payload = leakyPayload{} },
			"key":       func(m *outbox.Message) { m.IdempotencyKey = strings.Repeat(address, 50) },
			"recipient": func(m *outbox.Message) { m.Recipient = address + "\x00" },
			"type":      func(m *outbox.Message) { m.Type = secret + "\xff" },
			"tenant":    func(m *outbox.Message) { m.TenantID = address + "\x00" },
			"headers":   func(m *outbox.Message) { m.Headers = map[string]string{address: secret + "\x00"} },
		} {
			m := private("x")
			spoil(&m)
			_, err := outbox.EnqueueAll(tx, []outbox.Message{private("y"), m})
			require.ErrorIs(t, err, outbox.ErrInvalid, name)
			w.requireHidden(t, err)
		}
		require.NoError(t, tx.Rollback().Error)
		uuids := outbox.Plugin{Table: "uuids", Tenant: outbox.TenantColumn{Type: "uuid"}}
		require.NoError(t, w.db.Use(uuids))
		tx = rig.Begin(t, w.db)
		m := private("x")
		m.TenantID = address
		_, err = uuids.Enqueue(tx, m)
		require.ErrorIs(t, err, outbox.ErrInvalid)
		w.requireHidden(t, err)
	})
}

// leakyPayload fails to encode with an error that quotes it.
type leakyPayload struct{}

// MarshalJSON implements json.Marshaler.
func (leakyPayload) MarshalJSON() ([]byte, error) { return nil, errors.New(secret + address) }

// The database refuses the insert and the lookup of Enqueue in several ways.
func TestNothingPrivateWhenEnqueueFailsInSQL(t *testing.T) {
	breaks := map[string]string{
		"dropped column": "ALTER TABLE outbox DROP COLUMN recipient",
		"dropped table":  "DROP TABLE outbox",
	}
	onPostgres := map[string]string{
		"check constraint": "ALTER TABLE outbox ADD CHECK (recipient NOT LIKE '%@%')",
		"narrower column":  "ALTER TABLE outbox ALTER COLUMN recipient TYPE varchar(5)",
		"another type":     "ALTER TABLE outbox ALTER COLUMN recipient TYPE integer USING 1",
		"unique index":     "CREATE UNIQUE INDEX ON outbox (recipient)",
	}
	eachLoggedDatabase(t, func(t *testing.T, w loggedDatabase) {
		statements := breaks
		if w.db.Dialector.Name() == "postgres" {
			statements = merged(breaks, onPostgres)
		}
		for _, name := range slices.Sorted(maps.Keys(statements)) { // MySQL does not roll a DROP back
			statement := statements[name]
			t.Run(name, func(t *testing.T) {
				tx := rig.Begin(t, w.db)
				require.NoError(t, tx.Session(&gorm.Session{Logger: logger.Discard}).Exec(statement).Error)
				_, err := outbox.Enqueue(tx, private("one"))
				if err == nil { // the unique index takes one
					_, err = outbox.EnqueueAll(tx, []outbox.Message{rig.Mail("bare"), private("two")})
				}
				require.Error(t, err)
				w.requireHidden(t, err)
				var refused *pgconn.PgError
				if errors.As(err, &refused) {
					w.requireHidden(t, refused.Message)
				}
				require.NoError(t, tx.Rollback().Error)
			})
		}
	})
}

func merged(maps ...map[string]string) map[string]string {
	all := map[string]string{}
	for _, m := range maps {
		for name, value := range m {
			all[name] = value
		}
	}
	return all
}

// A column is dropped during a delivery, so that the outcome cannot be written.
func TestNothingPrivateWhenRecordingFailsInSQL(t *testing.T) {
	eachLoggedDatabase(t, func(t *testing.T, w loggedDatabase) {
		rig.Enqueue(t, w.db, private("sent"))
		p := w.processor(t, func(_ context.Context, d outbox.Delivery) (string, error) {
			mustExecQuietly(t, w.db, "ALTER TABLE outbox DROP COLUMN last_error_code")
			return "ext", errors.New("no " + d.Recipient)
		})
		round := make(chan outbox.Summary, 1)
		go func() { round <- p.ProcessOnce(context.Background()) }()
		rig.Await(t, "the failure is logged", func() bool {
			logs := w.logs.String()
			return strings.Contains(logs, "recording failed") || // a refusal
				strings.Contains(logs, "database failing") // SQLite's error has no SQLSTATE: an outage
		})
		mustExecQuietly(t, w.db, "ALTER TABLE outbox ADD COLUMN last_error_code text")
		summary := <-round
		require.Equal(t, 1, summary.Retried)
		require.NotEmpty(t, summary.LastError)
		w.requireHidden(t, summary)

		mustExecQuietly(t, w.db, "ALTER TABLE outbox DROP COLUMN recipient")
		mustExecQuietly(t, w.db, "UPDATE outbox SET due_at = created_at")
		summary = p.ProcessOnce(t.Context())
		require.Equal(t, 1, summary.Errors)
		w.requireHidden(t, summary)
	})
}

func TestNothingPrivateForOperators(t *testing.T) {
	eachLoggedDatabase(t, func(t *testing.T, w loggedDatabase) {
		id := rig.Enqueue(t, w.db, private("x"))[0].ID
		p := w.processor(t, func(_ context.Context, d outbox.Delivery) (string, error) {
			return "", policy.Failure{Category: policy.CategoryRejected, Err: errors.New("no " + d.Recipient)}
		})
		require.Equal(t, 1, p.ProcessOnce(t.Context()).Rejected)
		mine := outbox.Filter{TenantID: "t", IdempotencyKey: "x " + address}
		operate := func() []error {
			why, err1 := outbox.Explain(w.db, id)
			w.requireHidden(t, why)
			record, err2 := outbox.Get(w.db, id, outbox.GetOptions{})
			record.IdempotencyKey = nil // the app's own name for the fact
			w.requireHidden(t, record)
			_, err3 := outbox.List(w.db, outbox.ListOptions{Filter: mine})
			_, err4 := outbox.Redrive(w.db, outbox.RedriveOptions{Filter: mine})
			err5 := w.db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.Cancel(tx, mine)
				return err
			})
			_, err6 := outbox.Purge(w.db, outbox.PurgeOptions{OlderThan: time.Hour, Filter: outbox.Filter{TenantID: "t", Many: true}})
			_, err7 := outbox.Stats(w.db)
			return []error{err1, err2, err3, err4, err5, err6, err7}
		}
		require.NoError(t, errors.Join(operate()...))
		w.requireHidden(t)

		mustExecQuietly(t, w.db, "ALTER TABLE outbox RENAME TO gone")
		for _, err := range operate() {
			require.Error(t, err)
			w.requireHidden(t, err)
		}
		bad := mine
		bad.IdempotencyKey = address + "\x00"
		_, err := outbox.Redrive(w.db, outbox.RedriveOptions{Filter: bad})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		w.requireHidden(t, err)
	})
}

// TestErrorsAreStoredAsTheAppRevealsThem: what the function returns is in its column and nowhere else.
func TestErrorsAreStoredAsTheAppRevealsThem(t *testing.T) {
	eachLoggedDatabase(t, func(t *testing.T, w loggedDatabase) {
		rig.Enqueue(t, w.db, private("x"))
		p, err := outbox.NewProcessor(w.db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(func(
				_ context.Context, d outbox.Delivery,
			) (string, error) {
				return "", errors.New("no stock for " + d.Recipient)
			})},
			Logger:    w.debug(),
			ErrorText: func(err error) string { return strings.ReplaceAll(err.Error(), address, "\x1b[2J***") },
		})
		require.NoError(t, err)
		require.Equal(t, 1, p.ProcessOnce(t.Context()).Retried)
		w.requireHidden(t)
		require.NotContains(t, w.logs.String(), "no stock")
		record := rig.Records(t, w.db.Session(&gorm.Session{Logger: logger.Discard}))[0]
		require.Equal(t, "no stock for ?[2J***", *record.LastErrorText)
		require.Nil(t, record.LastErrorCode)
		w.requireHidden(t, record.History)
	})
}
