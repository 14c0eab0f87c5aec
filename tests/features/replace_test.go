package features

import (
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func price(version int) outbox.Message {
	return outbox.Message{Topic: "email", OrderingKey: "product:1", Replace: true, Payload: version}
}

func payloads(box *rig.Mailbox) (all []string) {
	for _, d := range box.Deliveries() {
		all = append(all, string(d.Payload))
	}
	return all
}

func TestManyUpdatesOfOneKeyReplaceOnce(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		updates := make([]outbox.Message, 200)
		for i := range updates {
			updates[i] = price(i)
		}
		c := measure(t, db, func(tx *gorm.DB) {
			_, err := outbox.EnqueueAll(tx, updates)
			require.NoError(t, err)
		})
		require.LessOrEqual(t, c.statements, 6)
		require.Less(t, c.rows, 10*len(updates))
		box := &rig.Mailbox{}
		rig.Drain(t, db, box)
		require.Equal(t, []string{"199"}, payloads(box))
	})
}

// Every poll meets an open transaction that has just enqueued an update.
func TestADebouncedKeyIsSentDuringConstantUpdates(t *testing.T) {
	for _, engine := range rig.Engines {
		if engine.Name == "sqlite" {
			continue // a processor waits for the only writer
		}
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{}))
			box := &rig.Mailbox{}
			for minute := range 11 {
				require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
					update := price(minute)
					update.Delay = 3 * time.Minute
					_, err := outbox.Enqueue(tx, update)
					if minute%3 != 0 { // so that the due message has a locked one behind it
						rig.Drain(t, db, box)
					}
					return err
				}))
				outboxtest.Elapse(t, db, time.Minute)
			}
			require.Equal(t, []string{"2", "5", "8"}, payloads(box))
		})
	}
}

func TestReplaceAndCancelWorkInParts(t *testing.T) {
	rig.Long(t, "thousands of records")
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		old := price(0)
		old.Replace = false
		first := rig.Enqueue(t, db, slices.Repeat([]outbox.Message{old, rig.Mail("other")}, 1001)...)
		latest := rig.Enqueue(t, db, price(1))
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			n, err := outbox.Cancel(tx, outbox.Filter{Type: "other", Many: true})
			require.EqualValues(t, 1001, n)
			return err
		}))
		var records []outbox.Record
		require.NoError(t, db.Order("id").Find(&records, "id = ? OR status = 'pending'", first[0].ID).Error)
		require.Len(t, records, 2)
		require.Equal(t, latest[0].ID, records[1].ID)
		require.Equal(t, records[0].DueAt, records[1].DueAt)
	})
}
