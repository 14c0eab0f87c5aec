package mysql

import (
	"context"
	"fmt"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// eachCount runs the test with both meanings of the number of affected rows: those that a statement
// has changed, and those that it has found.
func eachCount(t *testing.T, test func(t *testing.T, db *gorm.DB, found bool)) {
	t.Helper()
	onBoth(t, func(t *testing.T, database newDatabase) {
		for name, found := range map[string]bool{"changed rows": false, "found rows": true} {
			t.Run(name, func(t *testing.T) {
				db := open(t, database(t), func(c *driver.Config) { c.ClientFoundRows = found })
				require.NoError(t, db.Use(outbox.Plugin{}))
				test(t, db, found)
			})
		}
	})
}

// Two processors learn at the same time that the provider wants them to wait. The later end counts.
func TestTheLongerOfTwoWaitsCounts(t *testing.T) {
	eachCount(t, func(t *testing.T, db *gorm.DB, _ bool) {
		var gates []*rig.Gate
		var done []chan outbox.Summary
		for _, wait := range []time.Duration{time.Minute, time.Hour} {
			gate := rig.NewGate(t, func(context.Context, outbox.Delivery) (string, error) {
				return "", policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: wait}
			})
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{"email": gate}, BatchSize: 1,
			})
			require.NoError(t, err)
			rig.Enqueue(t, db, rig.Mail("x"))
			ended := make(chan outbox.Summary, 1)
			go func() { ended <- p.ProcessOnce(t.Context()) }()
			rig.Wait(t, "the transport is called", gate.Entered)
			gates, done = append(gates, gate), append(done, ended)
		}
		for i, gate := range gates {
			gate.Open()
			require.Equal(t, 1, rig.Wait(t, "the round ends", done[i]).Claimed)
		}
		lanes, err := outbox.Lanes(db)
		require.NoError(t, err)
		require.Len(t, lanes, 1)
		require.NotNil(t, lanes[0].Until)
		require.Greater(t, time.Until(*lanes[0].Until), 50*time.Minute)
	})
}

// parcel is a model that declares messages.
type parcel struct {
	ID   int64
	City string
}

func (p *parcel) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{rig.Mail(fmt.Sprint(c.Op, " ", p.ID))}, nil
}

// Declared messages follow the rows, although MySQL counts rows in its own way.
func TestDeclaredMessagesFollowTheRows(t *testing.T) {
	eachCount(t, func(t *testing.T, db *gorm.DB, found bool) {
		require.NoError(t, db.AutoMigrate(&parcel{}))
		expect := func(result *gorm.DB, want ...string) {
			t.Helper()
			require.NoError(t, result.Error)
			var types []string
			require.NoError(t, db.Raw("SELECT type FROM outbox ORDER BY id").Scan(&types).Error)
			require.ElementsMatch(t, want, types)
			rig.Exec(t, db, "DELETE FROM outbox")
		}
		a, b := &parcel{City: "Bern"}, &parcel{City: "Rome"}
		both := []*parcel{a, b}
		expect(db.Create(both), "create 1", "create 2")
		expect(db.Save(a), "update 1")
		expect(db.Save(both), "update 1", "update 2")
		a.City = "Oslo"
		expect(db.Save(both), "update 1", "update 2")
		expect(db.Save(&parcel{ID: 7}), "create 7")
		expect(db.Clauses(clause.OnConflict{DoNothing: true}).Create(&parcel{ID: 7}))
		expect(db.Model(&parcel{ID: 9}).Update("city", "Oslo"))
		if found {
			expect(db.Model(a).Update("city", "Oslo"), "update 1")
		} else { // the server does not tell an unchanged row from a missing one
			expect(db.Model(a).Update("city", "Oslo"))
			expect(db.Model(both).Updates(parcel{City: "Oslo"}), "update 1", "update 2")
		}
		expect(db.Delete(a), "delete 1")
		expect(db.Delete(a))
	})
}
