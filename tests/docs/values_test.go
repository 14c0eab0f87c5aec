package docs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// insertWith runs the documented statement with a value in one more column.
func insertWith(db *gorm.DB, kind, column, value string) error {
	id, now := "gen_random_uuid()", "now()"
	switch db.Name() {
	case "mysql":
		id, now = "uuid()", "utc_timestamp(6)"
	case "sqlite":
		id, now = "lower(hex(randomblob(16)))", "strftime('%Y-%m-%d %H:%M:%f+00:00', 'now')"
	}
	insert := strings.NewReplacer(
		"gen_random_uuid()", id, "now())", now+", "+value+")", "now()", now,
		"updated_at)", "updated_at, "+column+")", "order_confirmation", kind,
	).Replace(insertStatement)
	return db.Exec(insert).Error
}

// The values are those that drivers of other languages write for "none", "never" and "always".
func TestARowFromSQLIsDeliveredOrRefused(t *testing.T) {
	values := map[string][]string{
		"ordering_key":    {"''", "' '", "0"},
		"idempotency_key": {"''", "0"},
		"tenant_id":       {"''", "0", "NULL"},
		"headers":         {"''", "'[]'", "'{}'", "'null'", "'7'", `'"a"'`, `'{"tries": 3, "a": null}'`, "'{'"},
		"expires_at": {
			"''", "0", "'infinity'", "'-infinity'", "'0001-01-01 00:00:00'", "'9999-12-31 23:59:59'",
			"'294276-01-01 00:00:00'",
		},
	}
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		accepted := 0
		for column, list := range values {
			for i, value := range list {
				if insertWith(db, fmt.Sprint(column, i), column, value) == nil {
					accepted++
				}
			}
		}
		require.Greater(t, accepted, 10)
		rig.Enqueue(t, db, rig.Mail("ordinary"))
		_, err := outbox.Stats(db)
		require.NoError(t, err)

		box := &rig.Mailbox{}
		rig.Drain(t, db, box)

		require.Contains(t, box.Types(), "ordinary")
		var unsent []string
		require.NoError(t, db.Table("outbox").Where("status NOT IN ('sent', 'expired')").Pluck("type", &unsent).Error)
		require.Empty(t, unsent)
		_, err = outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}, Reveal: true})
		require.NoError(t, err)
		for _, d := range box.Deliveries() {
			require.Equal(t, d.MessageID, d.ProviderKey, d.Type)
			found, err := outbox.Search(db, outbox.SearchOptions{Text: d.MessageID})
			require.NoError(t, err)
			require.Len(t, found.Records, 1, d.Type)
		}
	})
}

func TestMigrateCorrectsRowsThatStopTheirTopic(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	require.Error(t, insertWith(db, "refused", "expires_at", "'infinity'"))
	rig.Exec(t, db, "ALTER TABLE outbox DROP CONSTRAINT outbox_sound")
	require.NoError(t, insertWith(db, "never", "expires_at", "'infinity'"))
	require.NoError(t, insertWith(db, "empty", "ordering_key", "''"))
	require.NoError(t, insertWith(db, "always", "headers", "NULL"))
	rig.Exec(t, db, "UPDATE outbox SET due_at = '-infinity' WHERE type = 'always'")

	require.NoError(t, outbox.Migrate(db))

	require.Equal(t, 3, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}
