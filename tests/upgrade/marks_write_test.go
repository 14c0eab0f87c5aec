package upgrade

import (
	"io"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// markedExpiry is on a leap day, which a careless conversion would move.
var markedExpiry = time.Date(2096, 2, 29, 1, 2, 3, 4e6, time.UTC)

// writeMarks leaves messages that were cancelled while they were claimed, and a dead one that was
// replaced. The type of a message is its fate.
func writeMarks(t *testing.T, db *gorm.DB) {
	claim := func(m outbox.Message) outbox.ClaimedMessage {
		rig.Enqueue(t, db, m)
		claimed, err := outbox.Claim(db, outbox.ClaimOptions{Topic: m.Topic, Owner: "agent", Lease: time.Minute})
		require.NoError(t, err)
		return claimed[0]
	}
	cancel := func(kind string, expiry time.Time) (token string) {
		m := featureMessage("marks", kind)
		m.IdempotencyKey, m.ExpiresAt = kind, expiry
		claimed := claim(m)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{claimed.ID}})
			return err
		}))
		return claimed.Token
	}
	require.NoError(t, outbox.Complete(db, cancel("sent anyway", markedExpiry), ""))
	require.NoError(t, outbox.Complete(db, cancel("sent without expiry", time.Time{}), ""))
	_, err := outbox.Fail(db, cancel("stopped", markedExpiry), io.EOF)
	require.NoError(t, err)
	cancel("still claimed", markedExpiry)

	update := featureMessage("updates", "update")
	update.OrderingKey, update.Replace = "product:2", true
	_, err = outbox.Fail(db, claim(update).Token, &policy.Failure{Category: policy.CategoryRejected})
	require.NoError(t, err)
	rig.Enqueue(t, db, update)
}
