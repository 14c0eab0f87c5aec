package cost

import (
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// importSteps write one message of an import, and withdraw an earlier one.
var importSteps = map[string]func(tx *gorm.DB, key string) error{
	"Replace": func(tx *gorm.DB, key string) error {
		return ok(outbox.Enqueue(tx, outbox.Message{Topic: email, OrderingKey: key, Replace: true}))
	},
	"Cancel by key":               cancelAndEnqueue("", false),
	"Cancel by a tenant's key":    cancelAndEnqueue("acme", false),
	"Cancel by ordering key":      cancelAndEnqueue("", true),
	"Cancel by a tenant's orders": cancelAndEnqueue("acme", true),
}

func cancelAndEnqueue(tenant string, ordered bool) func(tx *gorm.DB, key string) error {
	return func(tx *gorm.DB, key string) error {
		f := outbox.Filter{TenantID: tenant, IdempotencyKey: key}
		m := outbox.Message{Topic: email, TenantID: tenant, IdempotencyKey: key, Delay: time.Hour}
		if ordered {
			f = outbox.Filter{TenantID: tenant, Topic: email, OrderingKey: key}
			m.IdempotencyKey, m.OrderingKey = "", key
		}
		if _, err := outbox.Cancel(tx, f); err != nil {
			return err
		}
		return ok(outbox.Enqueue(tx, m))
	}
}

// Nothing analyzes a table that grows within one transaction, so the first plans must last.
func TestAnImportReadsFewRowsForEachMessage(t *testing.T) {
	rig.Long(t, "large tables")
	const messages = 600
	for _, state := range []string{"new", "analyzed", "emptied"} {
		for name, step := range importSteps {
			t.Run(state+"/"+name, func(t *testing.T) {
				d := &database{engine: postgresEngine, dsn: postgresEngine.start(t)(t)}
				db := d.connect(t, outbox.Plugin{}, nil)
				rig.Exec(t, db, "ALTER TABLE outbox SET (autovacuum_enabled = false)")
				if state == "emptied" { // as DeleteSent leaves it after a backlog
					d.insert(t, db, 3000, "now()", columns{"ordering_key": "concat('old:', n)"})
					rig.Exec(t, db, "DELETE FROM outbox")
				}
				if state != "new" {
					rig.Exec(t, db, "VACUUM ANALYZE outbox")
				}
				tx := rig.Begin(t, db)
				before := rig.Scalar[int](t, tx, d.rowsRead)
				for i := range messages {
					require.NoError(t, step(tx, fmt.Sprint("product:", i/2)))
				}
				rows := float64(rig.Scalar[int](t, tx, d.rowsRead)-before) / messages
				t.Logf("%.1f rows for each message", rows)
				require.Less(t, rows, 20.0)
			})
		}
	}
}

func TestCancelByOrderingKeyDoesNotScanTheDead(t *testing.T) {
	rig.Long(t, "large tables")
	for _, e := range []engine{postgresEngine, mysqlEngine} {
		t.Run(e.name, func(t *testing.T) {
			create := e.start(t)
			for _, stale := range []bool{false, true} {
				d := &database{engine: e, dsn: create(t), stale: stale}
				db := d.connect(t, outbox.Plugin{}, nil)
				rig.Exec(t, db, d.analyze)
				then := fmt.Sprintf(d.ago, "60")
				d.insert(t, db, 5000, then, columns{
					"status": "'failed'", "dead_at": then, "tenant_id": "'acme'",
					"ordering_key": "concat('order:', n)",
				})
				d.insert(t, db, 5000, then, columns{
					"status": "'sent'", "sent_at": then, "tenant_id": "'acme'",
					"ordering_key": "concat('order:', n % 5)",
				})
				d.updateStatistics(t, db)
				for _, f := range []outbox.Filter{
					{OrderingKey: "order:1"}, {OrderingKey: "order:2", Topic: email},
					{OrderingKey: "order:3", Topic: email, TenantID: "acme"}, {OrderingKey: "order:4", Limit: 5},
				} {
					// The baseline comes first, because MySQL's plans can improve after the second call.
					onlyPending := f
					onlyPending.Statuses = []outbox.Status{outbox.StatusPending}
					pending := d.rowsOfCancel(t, db, onlyPending, 0)
					all := d.rowsOfCancel(t, db, f, 1)
					t.Logf("%s, stale %t: %d rows, and %d without the dead", f.OrderingKey, stale, all, pending)
					require.Less(t, all, pending+20)
				}
			}
		})
	}
}

// rowsOfCancel returns how many rows a Cancel reads, and rolls it back.
func (d *database) rowsOfCancel(t *testing.T, db *gorm.DB, f outbox.Filter, want int64) int {
	tx := rig.Begin(t, db)
	defer tx.Rollback()
	before := rig.Scalar[int](t, tx, d.rowsRead)
	n, err := outbox.Cancel(tx, f)
	require.NoError(t, err)
	require.Equal(t, want, n)
	return rig.Scalar[int](t, tx, d.rowsRead) - before
}
