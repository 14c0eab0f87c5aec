package contract

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// invoice is a tenant's mail with the ordering key that all tenants use.
func invoice(tenant, kind string) outbox.Message {
	m := ordered("2027-0001", kind)
	m.TenantID = tenant
	return m
}

// holdUpTenants leaves four tenants whose invoices wait, each for another reason, and then enqueues
// two invoices for each of two healthy tenants, one of which is the empty tenant.
func holdUpTenants(t *testing.T, db *gorm.DB) (rec *outboxtest.Recorder, healthy []outbox.Receipt) {
	t.Helper()
	install(t, db)
	scheduled := invoice("a", "scheduled")
	scheduled.Delay = 80 * 24 * time.Hour
	require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: topic, TenantID: "d"}, outbox.PauseOptions{}))
	enqueue(t, db, scheduled, invoice("b", "retried"), invoice("c", "dead"), invoice("d", "paused"))
	rec = outboxtest.NewRecorder()
	rec.For(outboxtest.OfType("retried"), outboxtest.Fail(errTest))
	rec.For(outboxtest.OfType("dead"), outboxtest.Refuse(policy.CategoryRejected, "no"))
	requireSummary(t, outbox.Summary{Claimed: 2, Retried: 1, Rejected: 1}, once(t, db, blocking(rec)))
	enqueue(t, db, invoice("a", "behind"), invoice("b", "behind"), invoice("c", "behind"), invoice("d", "behind"))
	return rec, enqueue(t, db, invoice("e", "1"), invoice("", "1"), invoice("e", "2"), invoice("", "2"))
}

func checkOrderWithinTenants(t *testing.T, db *gorm.DB) {
	rec, healthy := holdUpTenants(t, db)
	stats := topicStats(t, db)
	require.EqualValues(t, 4, stats.Due)
	require.EqualValues(t, 1, stats.Blocked)
	require.NotContains(t, explain(t, db, healthy[0].ID), "ordering key")
	require.Contains(t, explain(t, db, healthy[2].ID), fmt.Sprintf("unfinished record %d with", healthy[0].ID))

	requireSummary(t, outbox.Summary{Claimed: 4, Sent: 4}, once(t, db, blocking(rec)))
	sent := map[string]string{}
	for _, d := range rec.Deliveries()[2:] {
		require.Equal(t, "2027-0001", d.OrderingKey)
		sent[d.TenantID] += d.Type
	}
	require.Equal(t, map[string]string{"e": "12", "": "12"}, sent)
	requireSummary(t, outbox.Summary{}, once(t, db, blocking(rec)))
}

func checkBlockedKeysCounted(t *testing.T, db *gorm.DB) {
	install(t, db)
	six := slices.Repeat([]outbox.Message{invoice("a", "dead")}, 6)
	receipts := enqueue(t, db, append(six, invoice("b", "dead"), ordered("x", "dead"), ordered("y", "dead"))...)
	change(t, db, values{"status": "rejected", "dead_at": longAgo})
	for _, r := range receipts[:8] { // the last one blocks nothing
		change(t, db, values{"blocks_key": true}, r.ID)
	}
	stats := topicStats(t, db)
	require.EqualValues(t, 9, stats.Rejected)
	require.EqualValues(t, 3, stats.BlockedKeys)
}

func checkPullWithinTenants(t *testing.T, db *gorm.DB) {
	holdUpTenants(t, db)
	for _, kind := range []string{"1", "2"} {
		claimed := pull(t, db, 10)
		require.Equal(t, []string{kind, kind}, pulledKinds(claimed))
		require.Empty(t, pull(t, db, 10))
		for _, m := range claimed {
			require.NoError(t, outbox.Complete(db, m.Token, ""))
		}
	}
	require.Empty(t, pull(t, db, 10))
}
