package dashboard

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestAMessageOffersCancelExactlyWhereItWorks(t *testing.T) {
	now := time.Now().UTC()
	h, db := open(t, Options{})
	for _, status := range []outbox.Status{"pending", "sent", "rejected", "failed", "cancelled", "expired"} {
		for _, more := range []map[string]any{
			{}, {"last_error_category": "suppressed"}, {"replaced_at": now}, {"cancelled_at": now},
			{"expires_at": now}, {"replaced_at": now, "blocks_key": status.Dead()},
			{"last_error_category": "suppressed", "last_error_code": "replaced", "ordering_key": "sku:7"},
			{"last_error_category": "suppressed", "last_error_code": "redacted", "redacted_at": now},
			{"last_error_category": "rejected", "last_error_code": "replaced"},
		} {
			columns := map[string]any{"status": status}
			if status == outbox.StatusSent {
				columns["sent_at"] = now
			} else if status.Terminal() {
				columns["dead_at"] = now
			}
			maps.Copy(columns, more)
			id := enqueue(t, db, 1, outbox.Message{Topic: "email"})
			require.NoError(t, db.Table("outbox").Where("id = ?", id).Updates(columns).Error)
			offered := strings.Contains(pageText(get(t, h, "/messages/"+itoa(id))), "Cancel…")
			n, err := outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{IDs: []int64{id}}})
			require.NoError(t, err)
			require.Equal(t, n == 1, offered, "%v", columns)
		}
	}
}

func TestTheJSONOfACancellationSaysThatAnAttemptIsUnderWay(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		putInFlight(t, db, enqueue(t, db, 1, outbox.Message{Topic: "email"}))
		postForm(t, h, "/cancel", hiddenFields(get(t, h, "/cancel?id=1")))
		require.Subset(t, getJSON(t, h, "/operations/1"), map[string]any{"state": "finished", "done": 1.0, "under_way": true})
	})
}
