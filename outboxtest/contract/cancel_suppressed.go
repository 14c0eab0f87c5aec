package contract

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func checkCancelSuppressed(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := mail("reminder")
	m.TenantID, m.IdempotencyKey, m.OrderingKey = "acme", "reminder:17", "invoice:17"
	bounced := map[string]outbox.Decision{m.Type: {Drop: true, Code: "bounced"}}
	suppressed := outbox.Filter{Category: string(policy.CategorySuppressed), Many: true}
	cancelAll := func(t *testing.T, db *gorm.DB, f outbox.Filter, want int64) {
		for _, dryRun := range []bool{true, false} {
			n, err := outbox.CancelAll(db, outbox.CancelOptions{Filter: f, DryRun: dryRun})
			require.NoError(t, err)
			require.Equal(t, want, n)
		}
	}
	for _, cancel := range []func(*testing.T, *gorm.DB, outbox.Filter, int64){cancelSome, cancelAll} {
		for _, f := range []outbox.Filter{
			{TenantID: m.TenantID, IdempotencyKey: m.IdempotencyKey},
			{IdempotencyKey: m.IdempotencyKey, Limit: 1},
			{},
		} {
			receipt := enqueue(t, db, m)[0]
			require.True(t, receipt.New, "the cancelled message has given up its key")
			require.Equal(t, 1, once(t, db, decide(outboxtest.NewRecorder(), bounced)).Suppressed)
			if f.IdempotencyKey == "" {
				f.IDs = []int64{receipt.ID}
			}
			waiting := f
			waiting.Statuses = []outbox.Status{outbox.StatusPending}
			for _, other := range []outbox.Filter{
				waiting, suppressed, {OrderingKey: m.OrderingKey}, {MessageID: receipt.MessageID},
			} {
				cancel(t, db, other, 0)
			}

			cancel(t, db, f, 1)
			cancel(t, db, f, 0)
			r := record(t, db, receipt.ID)
			requireSound(t, r)
			require.Equal(t, outbox.StatusCancelled, r.Status)
			require.NotNil(t, r.CancelledAt)
			require.Contains(t, must(outbox.Explain(db, r.ID))(t), "was cancelled at")
			require.Zero(t, redriven(t, db, suppressed))
		}
	}
}

func checkCancelSparesWithdrawn(t *testing.T, db *gorm.DB) {
	install(t, db)
	stored, redacted := keyedUpdate("stored", 100), keyedUpdate("redacted", 100)
	all := ids(enqueue(t, db, stored, redacted, keyedUpdate("replaced", 100)))
	enqueue(t, db, keyedUpdate("stored", 120), keyedUpdate("replaced", 120))
	change(t, db, values{"replaced_at": nil}, all[0]) // a stored record can lack the mark
	must(outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{IDs: all[1:2]}}))(t)
	deliverAll(t, db)
	cancelSome(t, db, outbox.Filter{IDs: all}, 0)
	for _, kind := range []string{"stored", "redacted", "replaced"} {
		m := keyedUpdate(kind, 100)
		cancelSome(t, db, outbox.Filter{IdempotencyKey: m.IdempotencyKey}, 0)
		require.False(t, enqueue(t, db, m)[0].New, kind)
	}
	require.Zero(t, redriven(t, db, outbox.Filter{Category: string(policy.CategorySuppressed), Many: true}))

	for _, code := range []string{"replaced", "redacted"} { // in another category, they are not ours
		own := reject(t, db, policy.Failure{Category: policy.CategoryRejected, Code: code}, "own "+code)
		cancelSome(t, db, outbox.Filter{IDs: own}, 1)
	}
}
