package operator

import (
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestTopicsThatDeliverNothingAreFound(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		now, err := outbox.Plugin{}.Now(db)
		require.NoError(t, err)
		now = now.UTC()
		earlier := now.Add(-16 * time.Minute)
		for _, g := range []struct {
			topic              string
			n                  int
			sent, report, code any
		}{
			{"reminders", 122, now, "failed", "131042"}, {"reminders", 2, now, "delivered", nil},
			{"bounces", 35, now, "bounced", "HardBounce"}, {"bounces", 9, now, nil, nil},
			{"mixed", 3, now, "failed", nil}, {"mixed", 2, now, "bounced", nil}, {"mixed", 4, now, nil, nil},
			{"new", 5, now, "failed", nil}, {"new", 9, earlier, nil, nil}, {"new", 9, nil, nil, nil},

			{"half", 5, now, "failed", nil}, {"half", 5, now, nil, nil},
			{"four", 4, now, "bounced", "HardBounce"},
			{"mailing", 80, now, "failed", nil}, {"mailing", 920, now, nil, nil},
			{"replies", 9, now, "bounced", "Transient/General"},
			{"complaints", 9, now, "complained", nil},
			{"ended", 9, earlier, "failed", nil},
		} {
			first := rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: g.topic}}, g.n)...)[0]
			if g.sent != nil {
				rig.Exec(t, db, `UPDATE outbox SET status = 'sent', created_at = ?, sent_at = ?,
					report_status = ?, report_code = ? WHERE id >= ?`,
					now.AddDate(0, 0, -3), g.sent, g.report, g.code, first.ID)
			}
		}
		other := outbox.Plugin{Table: "other"}
		require.NoError(t, db.Use(other))

		topics, _, err := health.Undelivered(db, outbox.Plugin{})
		require.NoError(t, err)
		require.Equal(t, []string{"bounces", "mixed", "new", "reminders"}, topics)
		topics, _, err = health.Undelivered(db, other)
		require.NoError(t, err)
		require.Empty(t, topics, "another outbox of the same handle")
	})
}
