package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

const addRecent = "ALTER TABLE outbox ADD INDEX outbox_recent (topic, sent_at, dead_at, due_at)"

// ofCustomer returns a message with a tenant of its own, and without Fair also an ordering key.
func ofCustomer(n int, fair bool) outbox.Message {
	m := outbox.Message{Topic: "email", TenantID: fmt.Sprint("customer ", n)}
	if !fair {
		m.OrderingKey = m.TenantID
	}
	return m
}

// remind enqueues a message for tomorrow for each of some customers.
func remind(t *testing.T, db *gorm.DB, from, to int, fair bool) {
	var reminders []outbox.Message
	for n := from; n < to; n++ {
		m := ofCustomer(n, fair)
		m.Delay = 24 * time.Hour
		reminders = append(reminders, m)
	}
	rig.Enqueue(t, db, reminders...)
}

// runDuring runs a processor until a step has returned. It must be called in a bubble.
func runDuring(t *testing.T, db *gorm.DB, log *slog.Logger, step func()) outbox.Summary {
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": &rig.Mailbox{}}, Logger: log,
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = p.Run(ctx) })
	defer running.Wait()
	defer cancel()
	step()
	synctest.Wait()
	return p.Totals()
}

func TestScheduledKeysAndTenantsAreNotRead(t *testing.T) {
	onBoth(t, scheduledKeysAndTenantsAreNotRead)
}

func scheduledKeysAndTenantsAreNotRead(t *testing.T, database newDatabase) {
	const scheduled, messages = 3000, 10
	for _, fair := range []bool{false, true} {
		dsn := database(t)
		synctest.Test(t, func(t *testing.T) {
			db := open(t, dsn, nil)
			require.NoError(t, db.Use(outbox.Plugin{Fair: fair}))
			if !fair {
				rig.Exec(t, db, addRecent)
			}
			remind(t, db, 0, scheduled, fair)
			pool, err := db.DB()
			require.NoError(t, err)
			pool.SetMaxOpenConns(1) // whose counters are read below
			read := 0
			totals := runDuring(t, db, slog.New(slog.DiscardHandler), func() {
				rig.Pass(2 * time.Second)
				before := rowsRead(t, db)
				for n := range messages {
					rig.Enqueue(t, db, ofCustomer(scheduled+n, fair))
					rig.Pass(time.Second)
				}
				read = rowsRead(t, db) - before
			})
			require.Equal(t, messages, totals.Sent)
			require.Less(t, read, scheduled, "fair: %v", fair)
		})
	}
}

func TestRunAdvisesTheIndexForManyScheduledKeys(t *testing.T) {
	dsn := rig.MySQLDSN(t)
	synctest.Test(t, func(t *testing.T) {
		db := open(t, dsn, nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		advice := func() int {
			var lines strings.Builder
			runDuring(t, db, slog.New(slog.NewTextHandler(&lines, nil)), func() { rig.Pass(2 * time.Second) })
			return strings.Count(lines.String(), "ADD INDEX `outbox_recent`")
		}
		remind(t, db, 0, 500, false)
		require.Zero(t, advice())
		remind(t, db, 500, 10_000, false)
		require.Equal(t, 1, advice())
	})
}

// watchedConnector calls before with the text of each statement that a connection prepares.
type watchedConnector struct {
	sqldriver.Connector
	before func(statement string)
}

func (c watchedConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return watchedConn{conn.(mysqlConn), c.before}, nil
}

type mysqlConn interface {
	sqldriver.Conn
	sqldriver.ConnBeginTx
	sqldriver.ExecerContext
	sqldriver.QueryerContext
	sqldriver.NamedValueChecker
}

type watchedConn struct {
	mysqlConn
	before func(statement string)
}

func (c watchedConn) Prepare(statement string) (sqldriver.Stmt, error) {
	c.before(statement)
	return c.mysqlConn.Prepare(statement)
}

func openWatched(t *testing.T, dsn string, before func(statement string)) *gorm.DB {
	connector, err := driver.MySQLDriver{}.OpenConnector(dsn)
	require.NoError(t, err)
	pool := sql.OpenDB(watchedConnector{connector, before})
	return rig.OpenGorm(t, mysql.New(mysql.Config{Conn: pool}), gorm.Config{})
}

// A statement that names an index fails if the index is dropped or invisible.
func TestLosingAnOptionalIndexEndsNoProcessAll(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		for index, statements := range map[string]map[string]string{
			"outbox_recent": {"poll": "JSON_TABLE", "list": "WITH due"},
			"outbox_due": {
				"poll": "JSON_TABLE", "count": "WITH due", "deferral": "lane_member",
				"claim": "ORDER BY due_at, id LIMIT . FOR UPDATE",
			},
		} {
			t.Run(index, func(t *testing.T) {
				dsn := database(t)
				// In virtual time, no statement is so slow that the worker avoids the index.
				synctest.Test(t, func(t *testing.T) { loseIndex(t, dsn, index, statements) })
			})
		}
	})
}

// loseIndex removes an index in each way, just before each of some statements that name it.
func loseIndex(t *testing.T, dsn, index string, statements map[string]string) {
	fair := index == "outbox_due"
	operator := open(t, dsn, nil)
	require.NoError(t, operator.Use(outbox.Plugin{Fair: fair}))
	if !fair {
		rig.Exec(t, operator, addRecent)
	}
	customers := 2 * store.MaxDue
	remind(t, operator, 0, customers, fair)
	require.NoError(t, outbox.Pause(operator, outbox.Lane{Topic: "email", Type: "paused"}, outbox.PauseOptions{}))
	s, err := store.New("mysql", store.Options{
		Table: "outbox", TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{}, Fair: fair,
	})
	require.NoError(t, err)
	hide := "ALTER INDEX " + index + " INVISIBLE"
	if isMariaDB(t, operator) {
		hide = "ALTER INDEX " + index + " IGNORED"
	}
	for name, pattern := range statements {
		for _, change := range []string{"DROP INDEX " + index, hide} {
			var lost atomic.Bool
			matches := regexp.MustCompile(pattern).MatchString
			db := openWatched(t, dsn, func(statement string) {
				if strings.Contains(statement, index) && matches(statement) && !lost.Swap(true) {
					assert.NoError(t, operator.Exec("ALTER TABLE outbox "+change).Error)
				}
			})
			require.NoError(t, db.Use(outbox.Plugin{Fair: fair, SkipMigrate: true}))
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: rig.WithIdleTopics(&rig.Mailbox{}), Logger: slog.New(slog.DiscardHandler),
			})
			require.NoError(t, err)
			for range 2 { // the second call knows that messages are waiting
				customers++
				rig.Enqueue(t, operator, ofCustomer(customers, fair))
				summary := p.ProcessAll(t.Context())
				require.NoError(t, summary.Err(), "%s before the %s", change, name)
				require.Equal(t, 1, summary.Sent, "%s before the %s", change, name)
			}
			require.True(t, lost.Load(), "there was no %s", name)

			restore, err := s.On(operator).LacksDueIndex(t.Context(), !fair)
			require.NoError(t, err)
			require.NotEmpty(t, restore, change)
			rig.Exec(t, operator, restore)
		}
	}
}

// Only SQL can write an empty key. The list of due keys must not take it for NULL.
func TestAnEmptyKeyIsDeliveredBesideScheduledKeys(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		dsn := database(t)
		synctest.Test(t, func(t *testing.T) {
			db := open(t, dsn, nil)
			require.NoError(t, db.Use(outbox.Plugin{}))
			rig.Exec(t, db, addRecent)
			remind(t, db, 0, 2, false)
			totals := runDuring(t, db, slog.New(slog.DiscardHandler), func() {
				rig.Pass(3 * time.Second)
				rig.Exec(t, db, "UPDATE outbox SET ordering_key = '', due_at = utc_timestamp(6) LIMIT 1")
				rig.Pass(3 * time.Second)
			})
			require.Equal(t, 1, totals.Sent)
		})
	})
}
