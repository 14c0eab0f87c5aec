package mysql

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// statements returns what the server ran during a step, with the parameters in place. It writes them
// to a table, which the MariaDB server of the tests lacks.
func statements(t *testing.T, db *gorm.DB, step func()) (found []string) {
	t.Helper()
	for _, statement := range []string{
		"CREATE DATABASE IF NOT EXISTS mysql",
		`CREATE TABLE IF NOT EXISTS mysql.general_log (event_time timestamp(6) NOT NULL, user_host mediumtext NOT NULL,
			thread_id bigint unsigned NOT NULL, server_id int unsigned NOT NULL, command_type varchar(64) NOT NULL,
			argument mediumtext NOT NULL) ENGINE=CSV DEFAULT CHARSET=utf8mb3`,
		"SET GLOBAL log_output = 'TABLE'",
		"SET GLOBAL general_log = ON",
	} {
		rig.Exec(t, db, statement)
	}
	step()
	rig.Exec(t, db, "SET GLOBAL general_log = OFF")
	require.NoError(t, db.Raw(
		"SELECT argument FROM mysql.general_log WHERE command_type IN ('Query', 'Execute')",
	).Scan(&found).Error)
	rig.Exec(t, db, "TRUNCATE TABLE mysql.general_log")
	return found
}

// finish fills the outbox with records that have ended, and messages that are due later.
func finish(t *testing.T, db *gorm.DB, n int) {
	t.Helper()
	count(t, db, n)
	for _, columns := range []string{
		"'sent', due_at, created_at, NULL", "'failed', due_at, NULL, created_at",
		"'pending', due_at + INTERVAL 1 DAY, NULL, NULL",
	} {
		rig.Exec(t, db, fmt.Sprintf(`
INSERT INTO outbox (topic, type, recipient, payload, message_id, status, due_at, sent_at, dead_at, attempts,
	max_attempts, created_at, updated_at)
SELECT topic, type, recipient, payload, message_id, %s, 1, 8, created_at - INTERVAL 1 HOUR, updated_at
FROM (SELECT * FROM outbox ORDER BY id LIMIT 1) AS o, seq`, columns))
	}
	rig.Exec(t, db, "ANALYZE TABLE outbox")
}

// rowsRead is how many rows and index entries the session has read or sorted.
func rowsRead(t *testing.T, db *gorm.DB) (n int) {
	t.Helper()
	var rows []struct{ Value int }
	require.NoError(t, db.Raw("SHOW SESSION STATUS WHERE Variable_name LIKE 'Handler_read%' "+
		"OR Variable_name IN ('Handler_icp_attempts', 'Sort_rows')").Scan(&rows).Error)
	for _, r := range rows {
		n += r.Value
	}
	return n
}

// MySQL has no partial indexes, so an index that began with the topic and the due time would make
// every claim read finished records.
func TestNoStatementReadsWhatHasEnded(t *testing.T) { onBoth(t, noStatementReadsWhatHasEnded) }

func noStatementReadsWhatHasEnded(t *testing.T, database newDatabase) {
	db := open(t, database(t), nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, rig.Mail("x"))
	const ended = 10_000
	finish(t, db, ended)
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1) // whose counters are read below

	rig.Enqueue(t, db, rig.Mail("x"), rig.Mail("y"), rig.Keyed("z", "t", "k"))
	// A new processor reads the catalog, whose rows the server counts too.
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": &rig.Mailbox{}},
	})
	require.NoError(t, err)
	before := rowsRead(t, db)
	ran := statements(t, db, func() {
		require.Equal(t, 4, processor.ProcessAll(t.Context()).Sent)
		rig.Enqueue(t, db, rig.Keyed("z", "t", "k"), rig.Keyed("z", "t", "l"))
		require.Equal(t, 1, processor.ProcessAll(t.Context()).Sent)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, outbox.Filter{TenantID: "t", IdempotencyKey: "k"})
			require.NoError(t, err)
			_, err = outbox.RecordReport(tx, outbox.DeliveryReport{
				ExternalID: "id", Status: outbox.ReportDelivered, At: time.Now(),
			})
			return err
		}))
	})
	after := rowsRead(t, db)
	t.Logf("%d rows read", after-before)
	require.Less(t, after-before, 1000, "rows read or sorted, with %d that have ended", 2*ended)

	explain := "EXPLAIN FORMAT=TRADITIONAL " // the default of MySQL 9 is a tree
	if isMariaDB(t, db) {
		explain = "EXPLAIN "
	}
	claims := 0
	for _, statement := range ran {
		readsNothing := strings.HasPrefix(statement, "INSERT") || strings.HasPrefix(statement, "SET ") ||
			strings.HasPrefix(statement, "SHOW ")
		if readsNothing || !strings.Contains(statement, "outbox") {
			continue
		}
		if strings.Contains(statement, "FORCE INDEX (`outbox_due`)") {
			claims++
		}
		var plan []struct{ Table, Type, Extra string }
		require.NoError(t, db.Raw(explain+strings.ReplaceAll(statement, "?", "")).Scan(&plan).Error, statement)
		for _, step := range plan {
			if step.Table == "outbox" || step.Table == "r" {
				require.NotContains(t, []string{"ALL", "index"}, step.Type, "%s\n%+v", statement, plan)
			}
			require.NotContains(t, step.Extra, "filesort", "%s\n%+v", statement, plan)
		}
	}
	require.GreaterOrEqual(t, claims, 2)
}

// The few failing messages stand together in an index that has all messages.
func TestFailingMessagesAreFoundAmongOthers(t *testing.T) {
	onBoth(t, failingMessagesAreFoundAmongOthers)
}

func failingMessagesAreFoundAmongOthers(t *testing.T, database newDatabase) {
	db := open(t, database(t), nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, rig.Mail("x"))
	finish(t, db, 10_000)
	rig.Exec(t, db, "UPDATE outbox SET failing_since = created_at WHERE status = 'pending' AND id % 5 = 0")
	rig.Exec(t, db, "ANALYZE TABLE outbox")
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1) // whose counters are read below
	before := rowsRead(t, db)
	groups, err := outbox.Failing(db, outbox.Filter{All: true, Limit: 100})
	require.NoError(t, err)
	require.Len(t, groups, 1)
	require.EqualValues(t, 100, groups[0].Count)
	require.Less(t, rowsRead(t, db)-before, 1000, "rows read or sorted")
}

// Claims that go from key to key, or from tenant to tenant, read little more than they take.
func TestAClaimByKeyOrTenantReadsLittleMore(t *testing.T) {
	onBoth(t, aClaimByKeyOrTenantReadsLittleMore)
}

func aClaimByKeyOrTenantReadsLittleMore(t *testing.T, database newDatabase) {
	const groups, ended = 200, 5000
	for name, change := range map[string]string{
		"keys": "ordering_key = concat('key-', id % 200)", "tenants": "tenant_id = concat('tenant-', id % 200)",
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t, database(t), nil)
			require.NoError(t, db.Use(outbox.Plugin{Fair: name == "tenants"}))
			rig.Enqueue(t, db, rig.Mail("x"))
			finish(t, db, ended)
			rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("x")}, 10*groups)...)
			rig.Exec(t, db, "UPDATE outbox SET "+change)
			rig.Exec(t, db, "DELETE FROM outbox WHERE due_at > UTC_TIMESTAMP(6) AND id % 200 > 50") // others wait behind these
			rig.Exec(t, db, "ANALYZE TABLE outbox")
			pool, err := db.DB()
			require.NoError(t, err)
			pool.SetMaxOpenConns(1) // whose counters are read
			before := rowsRead(t, db)
			require.Equal(t, 100, rig.Drain(t, db, &rig.Mailbox{}).Sent)
			read := rowsRead(t, db) - before
			t.Logf("%d rows read", read)
			require.Less(t, read, 2500, "rows read or sorted for 100 messages, with %d that have ended", 2*ended)
		})
	}
}

// A claim needs only the first records of a key, however many wait behind them.
func TestAnOrderedClaimDoesNotReadTheBacklogOfItsKeys(t *testing.T) {
	onBoth(t, anOrderedClaimDoesNotReadTheBacklogOfItsKeys)
}

func anOrderedClaimDoesNotReadTheBacklogOfItsKeys(t *testing.T, database newDatabase) {
	const keys, backlog, messages = 10, 10_000, 30
	db := open(t, database(t), nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	message := rig.Mail("x")
	message.OrderingKey = "key-0"
	rig.Enqueue(t, db, message)
	count(t, db, backlog)
	rig.Exec(t, db, `
INSERT INTO outbox (topic, type, recipient, payload, message_id, status, due_at, attempts, max_attempts,
	created_at, updated_at, ordering_key)
SELECT topic, type, recipient, payload, message_id, status, due_at, attempts, max_attempts,
	created_at, updated_at, concat('key-', seq % ?)
FROM (SELECT * FROM outbox ORDER BY id LIMIT 1) AS o, seq`, keys)
	rig.Exec(t, db, "ANALYZE TABLE outbox")
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1) // whose counters are read

	// MySQL plans a claim of one key differently, because it then knows the key.
	for _, limit := range []int{1, keys} {
		before := rowsRead(t, db)
		for range messages / limit {
			claimed, err := outbox.Claim(db, outbox.ClaimOptions{Topic: message.Topic, Owner: "relay", Limit: limit})
			require.NoError(t, err)
			require.Len(t, claimed, limit)
			for _, m := range claimed {
				require.NoError(t, outbox.Complete(db, m.Token, ""))
			}
		}
		read := (rowsRead(t, db) - before) / messages
		t.Logf("%d rows read for each message with a Limit of %d", read, limit)
		require.Less(t, read, 150, "rows read or sorted for each message, with %d in each key", backlog/keys)
	}
}

// The index is optional, so a hint for it must not fail when an operator drops or hides it.
func TestStatisticsForceTheIndexOfFailedRecordsOnlyIfItIsThere(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		rig.Enqueue(t, db, rig.Mail("x"))
		const failed = 500
		finish(t, db, failed)
		forces := func() bool {
			ran := statements(t, db, func() {
				topics, err := outbox.Backlog(db)
				require.NoError(t, err)
				require.EqualValues(t, failed, topics[0].Failed)
			})
			return strings.Contains(strings.Join(ran, "\n"), "FORCE INDEX (`outbox_failed`)")
		}
		hidden := "INVISIBLE"
		if isMariaDB(t, db) {
			hidden = "IGNORED"
		}

		require.True(t, forces())
		rig.Exec(t, db, "ALTER TABLE outbox ALTER INDEX outbox_failed "+hidden)
		require.False(t, forces())
		rig.Exec(t, db, "ALTER TABLE outbox DROP INDEX outbox_failed")
		require.False(t, forces())
	})
}
