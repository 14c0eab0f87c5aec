package schema

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	gormschema "gorm.io/gorm/schema"
)

// oddValues are what drivers of other languages write for "none", "never" and "always", and values
// of the wrong type, by the type of the column.
var oddValues = map[string][]string{
	"text":    {"''", "' '", "0", "'" + strings.Repeat("x", 200) + "'"},
	"bigint":  {"''", "'a'", "0", "-1", "1.5", "9223372036854775807"},
	"boolean": {"''", "'a'", "0", "2", "false", "true"},
	"jsonb": {
		"''", "0", "'{'", "'[]'", "'{}'", "'null'", "'7'", `'"a"'`, "'[7]'", `'{"tries": 3, "a": null}'`,
	},
	"timestamptz": {
		"''", "0", "1767225600", "'infinity'", "'-infinity'", "'0000-00-00 00:00:00'",
		"'0001-01-01 00:00:00'", "'1970-01-01T00:00:00Z'", "'2200-01-01'", "'2200-01-01T00:00:00+02:00'",
		"'9999-12-31 23:59:59'", "'294276-01-01 00:00:00'",
	},
}

// insertWith inserts a row as the guide does, with other values in some columns.
func insertWith(db *gorm.DB, values map[string]string) error {
	id, now := "gen_random_uuid()", "now()"
	switch db.Name() {
	case "mysql":
		id, now = "uuid()", "utc_timestamp(6)"
	case "sqlite":
		id, now = "lower(hex(randomblob(16)))", "strftime('%Y-%m-%d %H:%M:%f+00:00', 'now')"
	}
	row := map[string]string{
		"topic": "'email'", "type": "'odd'", "recipient": "''", "payload": "'{}'", "message_id": id,
		"status": "'pending'", "attempts": "0", "max_attempts": "16",
		"due_at": now, "created_at": now, "updated_at": now,
	}
	maps.Copy(row, values)
	columns := slices.Sorted(maps.Keys(row))
	var list []string
	for _, column := range columns {
		list = append(list, row[column])
	}
	return db.Exec("INSERT INTO outbox (" + strings.Join(columns, ", ") + ") VALUES (" +
		strings.Join(list, ", ") + ")").Error
}

func TestARowFromSQLIsDeliveredOrRefused(t *testing.T) {
	t.Parallel()
	record, err := gormschema.Parse(&outbox.Record{}, &sync.Map{}, gormschema.NamingStrategy{})
	require.NoError(t, err)
	documented := []string{"tenant_id", "headers", "idempotency_key", "ordering_key", "expires_at"}
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		accepted := 0
		for _, field := range record.Fields {
			kind := field.TagSettings["TYPE"]
			odd := !field.NotNull && !field.PrimaryKey || kind == "timestamptz"
			if !slices.Contains(documented, field.DBName) && (!odd || testing.Short()) {
				continue
			}
			values := oddValues[kind]
			require.NotEmpty(t, values, field.DBName)
			for _, value := range values {
				if insertWith(db, map[string]string{field.DBName: value}) != nil {
					continue
				}
				accepted++
				t.Run(field.DBName+"="+value[:min(len(value), 30)], func(t *testing.T) {
					live(t, db, field.DBName, value)
				})
				rig.Exec(t, db, "DELETE FROM outbox")
				rig.Exec(t, db, "DELETE FROM outbox_lanes")
			}
		}
		require.Greater(t, accepted, 10)
	})
}

// live takes the only row and an ordinary message through a failed attempt, a successful one and
// the retention, and inspects them on the way.
func live(t *testing.T, db *gorm.DB, column, value string) {
	rig.Enqueue(t, db, rig.Mail("ordinary"))
	inspect(t, db)
	down := func(context.Context, outbox.Delivery) (string, error) { return "", errors.New("down") }
	require.Zero(t, rig.Drain(t, db, outbox.TransportFunc(down)).Errors)
	inspect(t, db)
	waiting := outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}, Many: true}
	_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: waiting})
	require.NoError(t, err)

	box := &rig.Mailbox{}
	require.Zero(t, rig.Drain(t, db, box).Errors)
	inspect(t, db)

	require.Contains(t, box.Types(), "ordinary")
	for _, d := range box.Deliveries() {
		require.Equal(t, d.MessageID, d.ProviderKey)
		found, err := outbox.Search(db, outbox.SearchOptions{Text: d.MessageID})
		require.NoError(t, err)
		require.Len(t, found.Records, 1)
	}
	status := rig.Scalar[string](t, db, "SELECT status FROM outbox WHERE type = 'odd'")
	require.Contains(t, statusesFor(column, value), status)
	rig.Exec(t, db, "UPDATE outbox SET created_at = '2020-01-01 00:00:00', sent_at = '2020-01-01 00:00:00'")
	sink := func(_ *gorm.DB, records []outbox.Record) error {
		_, err := json.Marshal(records)
		return err
	}
	_, err = outbox.ApplyRetention(t.Context(), db, outbox.Retention{Sent: time.Hour, Sink: sink})
	require.NoError(t, err)
	require.Zero(t, rig.Count(t, db, "outbox"))
}

// statusesFor returns what may become of a row. Some columns mean that it must not be sent.
func statusesFor(column, value string) []string {
	future := regexp.MustCompile(`^'(2200|9999|294276|infinity)`).MatchString(value)
	switch {
	case column == "sent_at", column == "dead_at":
		return []string{"pending"}
	case column == "cancelled_at":
		return []string{"cancelled"}
	case future && (column == "due_at" || column == "leased_until"):
		return []string{"sent", "pending"}
	case column == "due_at" && (value == "0" || strings.HasPrefix(value, "'0000")):
		return []string{"pending"} // only MariaDB accepts a zero date, and only without NO_ZERO_DATE
	case column == "expires_at" && !future:
		return []string{"expired"}
	}
	return []string{"sent"}
}

func TestSQLiteRefusesATimeThatWouldComeLate(t *testing.T) {
	t.Parallel()
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	for _, column := range []string{"due_at", "expires_at"} {
		require.Error(t, insertWith(db, map[string]string{column: "'2030-01-31T15:04:05Z'"}))
		require.NoError(t, insertWith(db, map[string]string{column: "'2030-01-31 15:04:05'"}))
	}
}

// A UUIDv7 with an idempotency key looks like a record of release 0.1, unless replaces is set.
func TestARowWithAKeyHasItsIDAsProviderKey(t *testing.T) {
	t.Parallel()
	const id = "019b5a10-7c00-7000-8000-000000000001"
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, insertWith(db, map[string]string{"idempotency_key": "'a'"}))
		require.NoError(t, insertWith(db, map[string]string{
			"idempotency_key": "'b'", "message_id": "'" + id + "'", "replaces": "0",
		}))
		box := &rig.Mailbox{}
		require.Equal(t, 2, rig.Drain(t, db, box).Sent)
		for _, d := range box.Deliveries() {
			require.Equal(t, d.MessageID, d.ProviderKey)
		}
	})
}

// inspect reads the table as an operator does.
func inspect(t *testing.T, db *gorm.DB) {
	t.Helper()
	all := outbox.Filter{All: true}
	records, err := outbox.List(db, outbox.ListOptions{Filter: all, Reveal: true})
	require.NoError(t, err)
	require.Len(t, records, 2)
	_, listed := json.Marshal(records)
	_, counted := outbox.Stats(db)
	_, failing := outbox.Failing(db, all)
	_, failed := outbox.Failures(db, all)
	_, explained := outbox.Explain(db, records[1].ID)
	require.NoError(t, errors.Join(listed, counted, failing, failed, explained))
}

func TestMigrateCorrectsRowsThatStopTheirTopic(t *testing.T) {
	t.Parallel()
	db := rig.NewPostgres(t, gorm.Config{})
	require.Error(t, insertWith(db, map[string]string{"expires_at": "'infinity'"}))
	rig.Exec(t, db, "ALTER TABLE outbox DROP CONSTRAINT outbox_sound")
	for column, value := range map[string]string{
		"expires_at": "'infinity'", "ordering_key": "''", "due_at": "'-infinity'",
	} {
		require.NoError(t, insertWith(db, map[string]string{column: value}))
	}

	require.NoError(t, outbox.Migrate(db))

	require.Equal(t, 3, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}
