package model

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A batch has the outcomes of several claims in any order, none or several for a record. Each
// counts only with the token of its own record, also if a neighbour in the batch has that token.
func TestEachOutcomeOfABatchHasItsOwnFence(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		random := rand.New(rand.NewPCG(3, 4))
		for round := range 16 {
			deletes, skipLocked, externals := round&1 > 0, round&2 > 0, round&4 > 0
			s, err := store.New(db.Dialector.Name(), store.Options{
				Table: "outbox", TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{},
				DeleteSent: deletes,
			})
			require.NoError(t, err)
			outcomes, valid, leased := randomLeases(t, db, random, externals)

			written, err := s.On(db).Record(t.Context(), outcomes, skipLocked)
			require.NoError(t, err)

			require.Len(t, written, len(valid), "round %d", round)
			for _, id := range written {
				require.Contains(t, valid, id, "round %d", round)
			}
			var records []outbox.Record
			require.NoError(t, db.Find(&records).Error)
			for _, r := range records {
				o, sent := valid[r.ID]
				require.Equal(t, sent, r.Status == outbox.StatusSent, "round %d", round)
				require.Equal(t, o.External, r.ExternalID, "round %d", round)
			}
			if deletes {
				leased -= len(valid)
			}
			require.Len(t, records, leased)
			require.NoError(t, db.Exec("DELETE FROM outbox").Error)
		}
	})
}

// randomLeases leases records under three tokens, and returns shuffled outcomes for them. valid has
// those whose token is right.
func randomLeases(
	t *testing.T, db *gorm.DB, random *rand.Rand, externals bool,
) (outcomes []store.Outcome, valid map[int64]store.Outcome, leased int) {
	messages := make([]outbox.Message, 20)
	for i := range messages {
		messages[i].Topic = "email"
	}
	tokens := []string{"a", "b", "c"}
	valid = map[int64]store.Outcome{}
	for _, receipt := range rig.Enqueue(t, db, messages...) {
		holder := tokens[random.IntN(len(tokens))]
		require.NoError(t, db.Table("outbox").Where("id = ?", receipt.ID).UpdateColumns(map[string]any{
			"status": "processing", "attempts": 1, "lease_token": holder, "leased_until": gorm.Expr("created_at"),
		}).Error)
		for _, token := range tokens {
			if random.IntN(2) == 0 {
				continue
			}
			o := store.Outcome{ID: receipt.ID, Token: token, Status: policy.StatusSent}
			if externals && random.IntN(4) > 0 {
				external := fmt.Sprintf(`<"%d\%s", ñ>?`, receipt.ID, token)
				o.External = &external
			}
			outcomes = append(outcomes, o)
			if token == holder {
				valid[o.ID] = o
			}
		}
	}
	random.Shuffle(len(outcomes), func(i, j int) { outcomes[i], outcomes[j] = outcomes[j], outcomes[i] })
	return outcomes, valid, len(messages)
}
