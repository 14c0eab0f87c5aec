package model

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// A worker stalls in the last attempt at a record, and another closes it since its lease ran out.
// The first one's write is refused once; tried again, it must not take the other's end of the
// record for its own: one of them counts it as failed, the other as lost.
func TestAnOutcomeIsNotTakenForAnothers(t *testing.T) {
	t.Parallel()
	for name, once := range map[string]bool{"delivered at least once": false, "delivered at most once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.Enqueue(1, outbox.Message{MaxAttempts: 1})
			pool, err := r.Open().DB()
			require.NoError(t, err)
			faulty := newFaultyPool(pool)
			db, err := gorm.Open(postgres.New(postgres.Config{Conn: faulty}), &gorm.Config{Logger: logger.Discard})
			require.NoError(t, err)
			require.NoError(t, db.Use(r.Plugin))
			g := rig.NewGate(t, func(context.Context, outbox.Delivery) (string, error) {
				return "", policy.Failure{Category: policy.CategoryTimeout, Code: "504", OutcomeUnknown: true}
			})
			cfg := outbox.ProcessorConfig{
				Topics: map[string]outbox.TopicConfig{rig.Orders: {Transport: g, AtMostOnce: once}},
			}
			round := r.Round(context.Background(), r.Processor(db, cfg))
			rig.Wait(r, "a delivery", g.Entered)
			r.EndLeases()
			require.Equal(
				t, outbox.Summary{Claimed: 1, Failed: 1},
				rig.Counts(r.Processor(r.Open(), cfg).ProcessOnce(t.Context())),
			)
			before := r.Record()
			faulty.set(writeRefused, nil)
			g.Open()

			require.Equal(
				t, outbox.Summary{Claimed: 1, Lost: 1, LastError: string(passing)},
				rig.Counts(rig.Wait(r, "the round", round)),
			)
			require.Equal(t, before, r.Record())
		})
	}
}

// A worker whose lease expired claims the record again, and has the outcomes of both claims at the
// same time. Only that of the claim that holds the lease is written.
func TestTwoOutcomesOfARecordInABatch(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		s, err := store.New(db.Dialector.Name(), store.Options{
			Table: "outbox", TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{},
		})
		require.NoError(t, err)
		require.NoError(t, s.Prepare(t.Context(), db))
		var receipt outbox.Receipt
		require.NoError(t, db.Transaction(func(tx *gorm.DB) (err error) {
			receipt, err = outbox.Enqueue(tx, outbox.Message{Topic: "email"})
			return err
		}))
		require.NoError(t, db.Table("outbox").Where("id = ?", receipt.ID).UpdateColumns(map[string]any{
			"status": "processing", "attempts": 2, "lease_token": "new", "leased_until": gorm.Expr("created_at"),
		}).Error)
		late, current := "of the late one", "of the current one"
		_, err = s.On(db).Record(t.Context(), []store.Outcome{
			{ID: receipt.ID, Token: "old", Status: policy.StatusSent, External: &late},
			{ID: receipt.ID, Token: "new", Status: policy.StatusSent, External: &current},
			{ID: receipt.ID, Token: "older", Status: policy.StatusSent, External: &late},
		}, false)
		require.NoError(t, err)
		record, err := outbox.Get(db, receipt.ID, outbox.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, current, *record.ExternalID)
	})
}
