package cost

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A chunk that reads all its records again for each of them costs the same in a table of any size,
// so comparing two databases would not show it. The dashboard purges with a limit.
func TestDeletingReadsEachRecordOnlyAFewTimes(t *testing.T) {
	rig.Long(t, "large tables")
	const old, recent = 1000, 4000
	purgeOld := func(f outbox.Filter) func(*world) error {
		return func(w *world) error {
			return ok(outbox.Purge(w.db, outbox.PurgeOptions{OlderThan: month, Filter: f}))
		}
	}
	discard := func(*gorm.DB, []outbox.Record) error { return nil }
	postgres := engines[0]
	create := postgres.start(t)
	for name, call := range map[string]func(*world) error{
		"Purge":                 purgeOld(outbox.Filter{Topic: email}),
		"Purge with a limit":    purgeOld(outbox.Filter{Topic: email, Limit: old}),
		"retention":             applyRetention(outbox.Retention{Sent: month}),
		"retention with a sink": applyRetention(outbox.Retention{Sent: month, Sink: discard}),
	} {
		t.Run(name, func(t *testing.T) {
			d := &database{engine: postgres, dsn: create(t), scale: 1}
			db := d.connect(t, outbox.Plugin{}, nil)
			sentAgo := func(count, days int) {
				then := fmt.Sprintf(d.ago, fmt.Sprint(days*86400))
				d.insert(t, db, count, then, columns{"status": "'sent'", "sent_at": then})
			}
			sentAgo(old, 60)
			sentAgo(recent, 1)
			d.updateStatistics(t, db)

			w := &world{t: t, db: db, slow: &slowness{rowsRead: d.rowsRead}}
			read := w.measure(entry{call: call})

			require.NoError(t, read.err)
			require.EqualValues(t, recent, rig.Count(t, db, "outbox"))
			require.Less(t, read.rows, 10*old)
		})
	}
}
