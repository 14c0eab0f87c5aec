package security

import (
	"context"
	"database/sql"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// reportCounter is an instrument that notes when the undelivered messages of each topic were sent.
type reportCounter struct {
	outbox.Instrument
	sent map[string]time.Time
}

func (reportCounter) Enqueue(context.Context, string, []outbox.Message) (map[string]string, func([]outbox.Receipt, error)) {
	return nil, func([]outbox.Receipt, error) {}
}

func (c reportCounter) Undelivered(_ context.Context, _, topic string, _ int64, sent time.Time) bool {
	c.sent[topic] = sent.UTC()
	return true
}

// reportGrants returns the guide's grants for recording reports and for counting them.
func reportGrants(t *testing.T, role string) (record, count string) {
	_, tasks, features := grants(t)
	first := regexp.MustCompile(`(GRANT[^;]*ON outbox TO )shop_hooks`)
	return first.FindStringSubmatch(tasks)[1] + role, first.FindStringSubmatch(features)[1] + role
}

func recordBounce(db *gorm.DB) error {
	return db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.RecordReport(tx, outbox.DeliveryReport{
			ExternalID: "sent", Status: outbox.ReportBounced, At: time.Now(),
		})
		return err
	})
}

// requireCountsOnlyAfter checks that hooks records reports at once, and counts them after a grant.
func (c reportCounter) requireCountsOnlyAfter(t *testing.T, grant string, owner, hooks *gorm.DB) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	sent := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	rig.Enqueue(t, owner, outbox.Message{Topic: "email"})
	rig.Exec(t, owner, "UPDATE outbox SET status = 'sent', external_id = 'sent', sent_at = ?", sent)

	require.NoError(t, recordBounce(hooks))
	require.NoError(t, recordBounce(hooks))
	require.Equal(t, "bounced", rig.Scalar[string](t, owner, "SELECT report_status FROM outbox"))
	require.Empty(t, c.sent)
	require.Equal(t, 1, strings.Count(log.String(), "may not read the columns topic and sent_at"))

	rig.Exec(t, owner, grant)
	require.NoError(t, recordBounce(hooks))
	require.Equal(t, map[string]time.Time{"email": sent}, c.sent)
}

func TestRecordingReportsNeedsNoGrantForCounting(t *testing.T) {
	counter := reportCounter{sent: map[string]time.Time{}}
	r, as := withRoles(t, outbox.Plugin{Instrument: counter}, "narrow_hooks")
	record, count := reportGrants(t, "narrow_hooks")
	r.Exec(record)
	counter.requireCountsOnlyAfter(t, count, r.DB, as("narrow_hooks"))
}

func TestRecordingReportsNeedsNoGrantForCountingOnMySQL(t *testing.T) {
	config, err := driver.ParseDSN(rig.MySQLDSN(t))
	require.NoError(t, err)
	config.Loc = time.UTC
	owner := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, owner.Use(outbox.Plugin{}))
	config.User, config.Passwd = config.DBName, ""
	rig.Exec(t, owner, "CREATE USER "+config.User)
	t.Cleanup(func() { rig.Exec(t, owner, "DROP USER "+config.User) })
	record, count := reportGrants(t, config.User)
	rig.Exec(t, owner, record)
	counter := reportCounter{sent: map[string]time.Time{}}
	hooks := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, hooks.Use(outbox.Plugin{Instrument: counter, SkipMigrate: true}))
	counter.requireCountsOnlyAfter(t, count, owner, hooks)

	pool, err := hooks.DB()
	require.NoError(t, err)
	tx, err := pool.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	failing := hooks.WithContext(t.Context())
	failing.Statement.ConnPool = &deadlockedRead{tx}
	require.ErrorContains(t, recordBounce(failing), "1213", "this error has ended the transaction")
}

// deadlockedRead is a transaction in which the server reports a deadlock for a read of sent_at.
type deadlockedRead struct{ *sql.Tx }

func (tx deadlockedRead) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if strings.Contains(query, "sent_at") {
		return tx.Tx.QueryContext(ctx, "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213")
	}
	return tx.Tx.QueryContext(ctx, query, args...)
}

func TestTheGuideHasTheGrantForComparingAReportWithItsRecipient(t *testing.T) {
	r, _ := withRoles(t, outbox.Plugin{}, "shop_hooks")
	record, _ := reportGrants(t, "shop_hooks")
	r.Exec(record)
	r.Enqueue(1, outbox.Message{Recipient: "ana@example.test"})
	r.Exec("UPDATE outbox SET status = 'sent', external_id = 'sent'")
	hooks := r.Open(func(c *pgx.ConnConfig) { c.User = "shop_hooks" })
	bounce := func(address string) error {
		return hooks.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.RecordReport(tx, outbox.DeliveryReport{
				ExternalID: "sent", Status: outbox.ReportBounced, At: time.Now(), Address: address,
			})
			return err
		})
	}
	require.ErrorContains(t, bounce("ana@example.test"), "42501")

	_, _, features := grants(t)
	r.Exec(regexp.MustCompile(`GRANT SELECT \(recipient\)[^;]*shop_hooks`).FindString(features))
	require.NoError(t, bounce("archive@shop.example"))
	require.Zero(t, r.Count("report_status IS NOT NULL"))
	require.NoError(t, bounce("ana@example.test"))
	require.Equal(t, 1, r.Count("report_status = 'bounced'"))
}
