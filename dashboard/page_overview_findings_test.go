package dashboard

import (
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAFindingNamesTheCauseOfItsOwnMessages(t *testing.T) {
	h, db := open(t, Options{})
	fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: everything, Timeout: time.Minute})
	require.NoError(t, err)
	enqueue(t, db, 33, outbox.Message{Topic: "email"})
	exec(t, db, "UPDATE outbox SET attempts = 1, dead_at = created_at")
	end := "UPDATE outbox SET status = ?, last_error_category = ?, last_error_code = ? WHERE "
	exec(t, db, end+"id = 1", "rejected", "rejected", "550")
	exec(t, db, end+"id BETWEEN 2 AND 13", "expired", "timeout", nil)
	exec(t, db, end+"id > 13", "failed", "network", "503")

	const dying = "email: 20 messages failed for good in the last hour; most common cause: network / 503"
	const expired = "Many messages on email were rejected or expired in the last hour; most common cause: timeout"
	require.Contains(t, pageText(get(t, h, "/")), dying+" "+expired)
	require.Contains(t, pageText(get(t, fleet, "/")), "EU: "+dying+" EU: "+expired)
	for link, n := range map[string]int{"network / 503": 20, "timeout": 12} {
		v := visit(t, h, "/")
		v.press(link)
		require.Len(t, listed(v.root), n, link)
	}
	require.Equal(t, []any{
		map[string]any{"topic": "email", "kind": "dying"}, map[string]any{"topic": "email", "kind": "rejecting"},
	}, getJSON(t, h, "/")["findings"])
}

func TestManySlowTopicsDoNotHideOneThatLosesMessages(t *testing.T) {
	h, db := open(t, Options{})
	for i := range 10 {
		enqueue(t, db, 1, outbox.Message{Topic: fmt.Sprint("a", i), Delay: time.Hour})
	}
	exec(t, db, "UPDATE outbox SET attempts = 1, last_error_category = 'timeout', failing_since = ?",
		time.Now().Add(-2*time.Minute).UTC())
	reject(t, db, 30)
	page := pageText(get(t, h, "/"))
	require.Contains(t, page, "Needs attention Many messages on email were rejected")
	require.Contains(t, page, "More needs attention")
}

func TestBlockedKeysAreNamedAndKeepTheirTenant(t *testing.T) {
	h, db := open(t, Options{})
	for _, tenant := range []string{"acme", "globex"} {
		m := outbox.Message{Topic: "email", TenantID: tenant, OrderingKey: "order:7", IdempotencyKey: "paid"}
		enqueue(t, db, 1, m)
		m.IdempotencyKey = ""
		enqueue(t, db, 2, m)
	}
	exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = created_at, blocks_key = true WHERE id IN (1, 4)")
	require.Contains(t, pageText(withClass(get(t, h, "/lanes"), "phone")[0]), "2 ordering keys are blocked")
	v := visit(t, h, "/")
	v.press("2 ordering keys are blocked")
	require.Contains(t, pageText(v.root), "paid order:7")

	v = visit(t, h, "/messages/1")
	v.press("order:7")
	require.ElementsMatch(t, []string{"2", "3"}, listed(v.root))
	v.press("Cancel all…")
	require.Contains(t, pageText(v.root), "Cancel 2 messages")
}
