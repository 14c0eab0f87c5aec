package worker

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A worker looks at the past of a topic in steps, each of which claims what was due in a period.
func TestAClaimOfThePastEndsBeforeAGivenTime(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for range 4 {
			rig.Enqueue(t, db, rig.Mail("x"))
		}
		q := queueOf(t, db, false)
		noon := time.Now().UTC().Truncate(24 * time.Hour).Add(-12 * time.Hour)
		for id := range 4 {
			require.NoError(t, db.Model(&outbox.Record{}).Where("id = ?", id+1).
				UpdateColumn("due_at", q.Time(noon.Add(time.Duration(id)*time.Hour))).Error)
		}
		for _, atMostOnce := range []bool{false, true} {
			r := store.ClaimRequest{
				Topic: "email", Limit: 10, Lease: time.Minute, Owner: "x", AtMostOnce: atMostOnce,
				From: noon.Add(time.Hour), Until: noon.Add(2 * time.Hour),
			}
			if atMostOnce {
				r.From, r.Until = time.Time{}, noon.Add(time.Hour)
			}
			anyDue := func() bool {
				due, err := q.AnyDue(t.Context(), r.Topic, r.From, r.Until)
				require.NoError(t, err)
				return due
			}
			require.True(t, anyDue())
			found, err := q.Claim(t.Context(), r)
			require.NoError(t, err)
			require.Len(t, found, 1)
			require.Equal(t, map[bool]int64{false: 2, true: 1}[atMostOnce], found[0].ID)
			require.False(t, anyDue(), "the record is leased, and the others are due at other times")
		}
		now, err := q.Now(t.Context())
		require.NoError(t, err)
		require.WithinDuration(t, time.Now(), now, time.Minute)
		_, lanes, err := q.TopicsWithWork(t.Context(), nil)
		require.NoError(t, err)
		require.Empty(t, lanes)
	})
}
