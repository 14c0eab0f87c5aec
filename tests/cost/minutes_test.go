package cost

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The counts are kept for eight days. All readers but StatsByPeriod must get the same results from
// them as from the last day, and read no more.
func TestOldMinutesChangeNeitherResultsNorCosts(t *testing.T) {
	rig.Long(t, "large tables")
	entries := []entry{
		{"Stats", bounded, func(w *world) error {
			stats, err := outbox.Stats(w.db)
			return yes(len(stats) == 1 && stats[0].Unserved && stats[0].LastServedAt == nil, err)
		}},
		{"StatsByMinute", bounded, func(w *world) error { return some(outbox.StatsByMinute(w.db, 23*time.Hour)) }},
		{"SinceLastSent", bounded, func(w *world) error {
			s, err := store.New(w.db.Name(), store.Options{
				Table: outbox.DefaultTable, TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{},
			})
			require.NoError(w.t, err)
			_, old, oldErr := s.On(w.db).SinceLastSent(w.t.Context(), email)
			_, recent, err := s.On(w.db).SinceLastSent(w.t.Context(), "sms")
			return yes(recent && !old, errors.Join(oldErr, err))
		}},
	}
	for _, e := range append([]engine{sqliteEngine}, engines...) {
		t.Run(e.name, func(t *testing.T) {
			create := e.start(t)
			measure := func(days int) []result {
				d := &database{engine: e, dsn: create(t), scale: days}
				d.connect(t, outbox.Plugin{}, nil)
				return d.measure(t, layout{prepare: addMinutes, entries: entries})
			}
			day, week := measure(1), measure(8)
			for i, entry := range entries {
				t.Run(entry.name, func(t *testing.T) { upTo(day[i].rows/5).check(t, day[i], week[i]) })
			}
		})
	}
}

// addMinutes adds the counts of as many days as the scale. Email was last sent over a day ago, and
// has a message that nobody delivers.
func addMinutes(d *database, t *testing.T, db *gorm.DB) {
	d.insert(t, db, 1, fmt.Sprintf(d.ago, "3600"), nil)
	rig.Exec(t, db, fmt.Sprintf(`INSERT INTO outbox_minutes (minute, topic, sent, failed)
		SELECT %d - n, CASE WHEN n > 1441 THEN 'email' ELSE 'sms' END, 1, 0 FROM `+d.numbers,
		time.Now().Unix()/60, 1440*d.scale))
	d.updateStatistics(t, db)
}
