package security

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// What would do harm if it ever became part of a statement, and what would select everything in a
// filter.
const (
	hostile    = `'); DROP TABLE bait; -- " ? @name $1 :x %s \' $$ {table} /*` + "`"
	everything = `' OR '1'='1`
)

// eachBaited runs the test on every engine and protocol, with a table that injected SQL would drop.
func eachBaited(t *testing.T, test func(t *testing.T, db *gorm.DB)) {
	for name, dialector := range map[string]func(testing.TB) gorm.Dialector{
		"postgres": rig.Postgres, "postgres, simple protocol": rig.SimplePostgres, "sqlite": rig.SQLite,
	} {
		t.Run(name, func(t *testing.T) {
			db := rig.OpenGorm(t, dialector(t), gorm.Config{})
			rig.Exec(t, db, "CREATE TABLE bait (x integer)")
			rig.Exec(t, db, "INSERT INTO bait VALUES (1)")
			test(t, db)
			require.EqualValues(t, 1, rig.Count(t, db, "bait"), "the bait was taken")
		})
	}
}

func hostileMessage(key string) outbox.Message {
	return outbox.Message{
		TenantID: hostile, Topic: hostile, Type: hostile, Recipient: hostile, IdempotencyKey: key,
		Payload: map[string]string{hostile: hostile}, Headers: map[string]string{hostile: hostile},
	}
}

func TestSecurity_ValuesNeverBecomeSQL(t *testing.T) {
	eachBaited(t, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, db.Use(outbox.Plugin{}))
		// alone, in an array and repeated are different statements
		one := rig.Enqueue(t, db, hostileMessage(hostile))[0]
		many := rig.Enqueue(t, db, hostileMessage(hostile), hostileMessage(""), hostileMessage(everything))
		require.Equal(t, rig.Repeat(one), many[0])

		answers := map[int64]error{
			one.ID:     &policy.Failure{Category: hostile, Code: hostile, Class: policy.Permanent},
			many[1].ID: &policy.Failure{Category: hostile, Code: hostile},
		}
		box := &rig.Mailbox{}
		p, err := outbox.NewProcessor(db,
			outbox.ProcessorConfig{Owner: hostile, Transports: map[string]outbox.Transport{
				hostile: outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
					_, _ = box.Send(ctx, d)
					return hostile, answers[d.ID]
				}),
				everything: box,
			}})
		require.NoError(t, err)
		require.Equal(t, outbox.Summary{Claimed: 3, Sent: 1, Retried: 1, Rejected: 1}, p.ProcessOnce(t.Context()))
		for _, d := range box.Deliveries() {
			require.Equal(
				t, []string{hostile, hostile, hostile, hostile}, []string{d.TenantID, d.Topic, d.Type, d.Recipient},
			)
			payload, err := outbox.Decode[map[string]string](d)
			require.NoError(t, err)
			require.Equal(t, map[string]string{hostile: hostile}, payload)
			require.Equal(t, map[string]string{hostile: hostile}, d.Headers)
		}
		requireHostileOperations(t, db, one.ID)
	})
}

// requireHostileOperations uses hostile texts in filters: each selects the records that have the
// text, and no others.
func requireHostileOperations(t *testing.T, db *gorm.DB, dead int64) {
	t.Helper()
	names := outbox.Filter{
		TenantID: hostile, Topic: hostile, Type: hostile, IdempotencyKey: hostile, Category: hostile, Code: hostile,
	}
	found, err := outbox.List(db, outbox.ListOptions{Filter: names, Reveal: true})
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, dead, found[0].ID)
	require.Equal(t, hostile, found[0].Recipient)
	stats, err := outbox.Stats(db)
	require.NoError(t, err)
	require.Equal(t, hostile, stats[0].Topic)
	_, err = outbox.Explain(db, dead)
	require.NoError(t, err)

	for _, f := range []outbox.Filter{
		{TenantID: everything}, {Topic: everything}, {Type: everything}, {Category: everything}, {Code: everything},
	} {
		f.Many = true
		require.Zero(t, mustCount(t)(outbox.Redrive(db, outbox.RedriveOptions{Filter: f})), "%+v", f)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			require.Zero(t, mustCount(t)(outbox.Cancel(tx, f)), "%+v", f)
			return nil
		}))
		require.Zero(
			t,
			mustCount(t)(
				outbox.Purge(
					db,
					outbox.PurgeOptions{
						Before: time.Now().Add(time.Hour),
						Filter: outbox.Filter{Topic: f.Topic + everything, TenantID: f.TenantID, Many: true},
					},
				),
			),
		)
	}
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		report := outbox.DeliveryReport{
			ExternalID: hostile, Status: outbox.ReportBounced, Code: hostile, At: time.Now(),
		}
		known, err1 := outbox.RecordReport(tx, report)
		report.ExternalID, report.Reference = "", everything
		unknown, err2 := outbox.RecordReport(tx, report)
		require.True(t, known)
		require.False(t, unknown)
		ran, err3 := outbox.ConsumeOnce(tx, hostile, hostile, func(*gorm.DB) error { return nil })
		again, err4 := outbox.ConsumeOnce(tx, hostile, hostile, func(*gorm.DB) error { return nil })
		require.True(t, ran)
		require.False(t, again)
		return errors.Join(err1, err2, err3, err4)
	}))
	require.EqualValues(t, 1, mustCount(t)(outbox.Redrive(db, outbox.RedriveOptions{Filter: names})))
	require.EqualValues(t, 3, rig.Count(t, db, "outbox"))
}

// mustCount takes the result of a function that counts records.
func mustCount(t *testing.T) func(int64, error) int64 {
	return func(n int64, err error) int64 {
		t.Helper()
		require.NoError(t, err)
		return n
	}
}

func TestSecurity_NamesThatAreNoNamesAreRefused(t *testing.T) {
	names := []string{
		"outbox; DROP TABLE bait", "outbox; DROP TABLE bait; --", `out"box`, "out`box", "out'box", `"outbox"`,
		"[outbox]", "outbox ",
		" outbox", "outbox\n", "outbox\x00", "a.b.c", ".outbox", "outbox.", "a..b", "öutbox", "out-box", "1outbox",
		"outbox/*",
		"outbox)", "out$box", `a"."b`, "pg_temp.x;", strings.Repeat("x", 100), hostile,
	}
	eachBaited(t, func(t *testing.T, db *gorm.DB) {
		for _, name := range names {
			for what, p := range map[string]outbox.Plugin{
				"Table":       {Table: name},
				"Tenant.Name": {Tenant: outbox.TenantColumn{Name: name}},
				"Tenant.Type": {Tenant: outbox.TenantColumn{Type: name}},
			} {
				require.ErrorIs(t, db.Use(p), outbox.ErrInvalid, "%s %q", what, name)
				_, err := outbox.MigrationSQL(db.Dialector.Name(), p)
				require.ErrorIs(t, err, outbox.ErrInvalid, "%s %q", what, name)
				p.SkipMigrate = true
				require.ErrorIs(t, db.Use(p), outbox.ErrInvalid, "%s %q", what, name)
			}
		}
		tables, err := db.Migrator().GetTables()
		require.NoError(t, err)
		require.Equal(t, []string{"bait"}, tables)
	})
}

// A row that somebody else has inserted cannot be told from a message. That is why the right to
// insert must be guarded.
func TestSecurity_WhoCanWriteTheTableCanSend(t *testing.T) {
	r := rig.New(t)
	r.Exec(`INSERT INTO outbox (topic, type, recipient, payload, message_id, status, attempts, max_attempts, due_at, created_at, updated_at)
		VALUES ('orders', 'x', ?, '"by hand"', gen_random_uuid(), 'pending', 0, 1, now(), now(), now())`, address)
	box := &rig.Mailbox{}
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: box}})
	require.Equal(t, 1, p.ProcessOnce(t.Context()).Sent)
	require.Equal(t, address, box.Deliveries()[0].Recipient)
}

func TestSecurity_AnAnswerOfAnySizeIsCut(t *testing.T) {
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{Type: "accepted"})
	r.Enqueue(1, outbox.Message{Type: "refused"})
	flood := strings.Repeat("\x1b[2Jé\n", 4<<20)
	var log bytes.Buffer
	p := r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: rig.Only(func(_ context.Context, d outbox.Delivery) (string, error) {
			if d.Type == "accepted" {
				return flood, nil
			}
			return flood, &policy.Failure{
				Category: policy.Category(flood), Code: flood, Class: policy.Permanent, Err: errors.New(flood),
			}
		}),
		Concurrency: 1, Logger: slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	summary := p.ProcessOnce(t.Context())
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 1, Rejected: 1}, rig.Counts(summary))
	records := r.Records()
	for text, limit := range map[string]int{
		*records[0].ExternalID: 255, *records[1].LastErrorCategory: 64, *records[1].LastErrorCode: 64,
	} {
		require.Len(t, []rune(text), limit)
		require.NotRegexp(t, `[\x00-\x1f]`, text, "nothing that steers a terminal")
	}
	require.Less(t, log.Len(), 4096)
	require.NotContains(t, log.String(), `\u001b`)
}
