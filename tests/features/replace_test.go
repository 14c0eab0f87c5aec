package features

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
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

func TestAnUpdateCostsTheSameAfterManyDeathsOfItsKey(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		update := func(m outbox.Message) cost {
			rig.Enqueue(t, db, m) // meets the deaths, once
			rig.Exec(t, db, "UPDATE outbox SET status = 'sent', sent_at = created_at WHERE status = 'pending'")
			if db.Name() == "postgres" {
				rig.Exec(t, db, "VACUUM ANALYZE outbox")
			}
			return measure(t, db, func(tx *gorm.DB) {
				_, err := outbox.Enqueue(tx, m)
				require.NoError(t, err)
			})
		}
		healthy := update(price(0))
		require.Equal(t, 2, healthy.statements, "the insert, and one read")
		old := price(1)
		old.Replace = false
		for _, c := range []struct{ status, ended string }{
			{"rejected", "dead_at"}, {"sent", "sent_at"}, {"failed", "dead_at"}, {"expired", "dead_at"},
		} {
			rig.Enqueue(t, db, slices.Repeat([]outbox.Message{old}, 500)...)
			rig.Exec(t, db, "UPDATE outbox SET status = ?, "+c.ended+" = created_at WHERE status = 'pending'", c.status)
			var after cost
			// Until InnoDB has purged the old index entries, MariaDB counts them.
			rig.Await(t, "an update reads few rows after 500 were "+c.status, func() bool {
				after = update(price(2))
				return after.rows <= healthy.rows+10
			})
			require.Equal(t, healthy.statements, after.statements, c.status)
			if db.Name() == "sqlite" {
				require.Contains(t, after.plans, "outbox_dead_keys")
			}
		}
	})
}

// Only the first update locks the claimed message, so a stream of them cannot starve its outcome.
func TestLaterUpdatesDoNotDelayTheOutcomeOfAClaimedMessage(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		if db.Name() == "sqlite" {
			return // every outcome waits for the only writer
		}
		rig.Enqueue(t, db, price(0))
		box := &rig.Mailbox{}
		for version := range 3 {
			var open *gorm.DB
			s := rig.Drain(t, db, outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
				if open != nil {
					return "", errors.New("one message for each round")
				}
				rig.Enqueue(t, db, price(2*version+1))
				open = rig.Begin(t, db)
				_, err := outbox.Enqueue(open, price(2*version+2))
				assert.NoError(t, err)
				return box.Send(ctx, d)
			}))
			require.Equal(t, 1, s.Sent)
			require.NoError(t, open.Commit().Error)
		}
		require.Equal(t, []string{"0", "2", "4"}, payloads(box))
	})
}
