package cost

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// bulkCall is a call that changes all records with certain columns.
type bulkCall struct {
	name    string
	records columns
	call    func(db *gorm.DB, progress func(int64)) (int64, error)
}

func bulkCalls() []bulkCall {
	const then = "now() - interval '1 hour'"
	sent := columns{"status": "'sent'", "sent_at": then}
	dead := columns{"status": "'failed'", "dead_at": then + " + n * interval '1 ms'"}
	retrying := columns{"attempts": "1", "due_at": "now() + interval '1 hour'"}
	all, pending := outbox.Filter{Topic: email, Many: true}, withStatus(outbox.StatusPending)
	pending.Many = true
	purge := func(f outbox.Filter) func(db *gorm.DB, progress func(int64)) (int64, error) {
		f.Many = true
		return func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.Purge(db, outbox.PurgeOptions{Filter: f, OlderThan: time.Minute, Progress: progress})
		}
	}
	return []bulkCall{
		{"CancelAll", columns{}, func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.CancelAll(db, outbox.CancelOptions{Filter: all, Progress: progress})
		}},
		{"Redact", sent, func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.Redact(db, outbox.CancelOptions{Filter: all, Progress: progress})
		}},
		{"Redrive", dead, func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.Redrive(db, outbox.RedriveOptions{Filter: all, Progress: progress})
		}},
		{"Redrive: waiting", retrying, func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.Redrive(db, outbox.RedriveOptions{Filter: pending, Progress: progress})
		}},
		{"SendAgain", sent, func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.SendAgain(db, outbox.RedriveOptions{Filter: all, Progress: progress})
		}},
		{"Purge", sent, purge(all)},
		{"Purge: with a limit", sent, purge(outbox.Filter{Topic: email, Limit: 1_000_000})},
		{"Purge: dead", dead, purge(withStatus(outbox.StatusFailed))},
	}
}

func TestBulkCallsDoNotUseThePlansOfASmallTable(t *testing.T) {
	rig.Long(t, "large tables")
	for _, c := range bulkCalls() {
		t.Run(c.name, func(t *testing.T) {
			fresh := c.chunkAfter(t, 0)
			for _, small := range []int{2, 120} {
				rows := c.chunkAfter(t, small)
				t.Logf("%d rows after calls on %d records, and %d on a new connection", rows, small, fresh)
				require.Less(t, rows, fresh+grownTable/2)
			}
		})
	}
}

// grownTable is the number of records in a table that is no longer small.
const grownTable = 6000

// chunkAfter returns how many rows the call's second chunk reads in a grown table. Its connection
// has often made the same call while the table had the given number of records, unless that is zero.
func (c bulkCall) chunkAfter(t *testing.T, small int) int64 {
	d := &database{engine: postgresEngine, dsn: postgresEngine.start(t)(t), scale: factor}
	db := d.connect(t, outbox.Plugin{}, nil)
	rig.Exec(t, db, "ALTER TABLE outbox SET (autovacuum_enabled = false)")
	fill := func(n int) {
		rig.Exec(t, db, "DELETE FROM outbox")
		d.insert(t, db, n, fmt.Sprintf(d.ago, "7200"), c.records)
		rig.Exec(t, db, "SELECT setval('outbox_id_seq', max(id)) FROM outbox")
	}
	fill(max(small, 1))
	rig.Exec(t, db, "ANALYZE outbox")
	for i := 0; small > 0 && i < 7; i++ { // PostgreSQL keeps a plan from the sixth call on
		rig.Exec(t, db, "VACUUM FULL outbox")
		fill(small)
		n, err := c.call(db, nil)
		require.NoError(t, err)
		require.EqualValues(t, small, n)
	}
	fill(grownTable)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var read []int64
	_, err := c.call(db.WithContext(ctx), func(int64) {
		if read = append(read, rig.Scalar[int64](t, db, d.rowsRead)); len(read) == 2 {
			stop()
		}
	})
	require.ErrorIs(t, err, context.Canceled)
	return read[1] - read[0]
}
