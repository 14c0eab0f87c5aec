package operator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Examining a record takes 5 ms here, so the search runs out of time within its steps. Every
// hundredth record is allowed. Only those may be returned, counted or used as a position.
func TestASlowSearchForAWordMissesNothingAndPointsAtNoRefusedRecord(t *testing.T) {
	const records, gap = 3000, 7
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		db := rig.OpenSQLite(t, gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "email", Payload: "gift"}}, records)...)
		rig.Exec(t, db, "UPDATE outbox SET id = -id")
		rig.Exec(t, db, "UPDATE outbox SET id = -id * ?", gap)
		allowed := func(id int64) bool { return id%(100*gap) == 0 }
		o := outbox.SearchOptions{Text: "gift", Payloads: true, Count: true, Allow: func(r outbox.Record) bool {
			time.Sleep(5 * time.Millisecond)
			return allowed(r.ID)
		}}
		run := func() (requests int) {
			want := int64(records * gap)
			for o := o; ; {
				found, err := outbox.Search(db, o)
				require.NoError(t, err)
				requests++
				for _, r := range found.Records {
					require.Equal(t, want, r.ID)
					want -= 100 * gap
				}
				require.Len(t, found.Records, int(found.Total))
				require.Equal(t, found.Next.ID != 0, found.TotalCapped)
				if o.After = found.Next; o.After.ID == 0 {
					require.Zero(t, want)
					return requests
				}
				// The steps begin above the highest ID, and cover multiples of 250 IDs.
				require.True(t, allowed(o.After.ID) || o.After.ID%250 == 1, "position %d", o.After.ID)
				require.False(t, found.Since.IsZero())
			}
		}
		recent := run()
		time.Sleep(25 * time.Hour)
		require.Greater(t, run(), recent, "a search takes more time for the last day")
	})
}

// A thousand newer records mention the old one, and examining each takes 5 ms.
func TestASlowSearchForAWordStillFindsOldExactMatches(t *testing.T) {
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		db := rig.OpenSQLite(t, gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		old := rig.Enqueue(t, db, outbox.Message{Topic: "email", OrderingKey: "booking"})[0]
		mention := outbox.Message{Topic: "email", Payload: "booking " + old.MessageID}
		newest := rig.Enqueue(t, db, slices.Repeat([]outbox.Message{mention}, 1000)...)[999]
		time.Sleep(25 * time.Hour)
		for _, text := range []string{"booking", old.MessageID} {
			began := time.Now()
			found, err := outbox.Search(db, outbox.SearchOptions{
				Text: text, Payloads: true, Allow: func(r outbox.Record) bool {
					time.Sleep(5 * time.Millisecond)
					return r.ID == newest.ID
				},
			})
			require.NoError(t, err)
			require.Less(t, time.Since(began), 2*time.Second, "the first step is too large")
			require.Len(t, found.Records, 2)
			require.Equal(t, []int64{newest.ID, old.ID}, []int64{found.Records[0].ID, found.Records[1].ID})
			require.Greater(t, found.Next.ID, old.ID, "the scan goes on where it stopped")
		}
	})
}
