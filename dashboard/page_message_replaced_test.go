package dashboard

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestAFinishedReplacedMessageOffersNoWayToSendIt(t *testing.T) {
	now := time.Now().UTC()
	suppression := map[string]any{"last_error_category": "suppressed", "last_error_code": "replaced"}
	for name, c := range map[string]struct {
		status  string
		columns map[string]any
		offers  bool
	}{
		"cancelled":                {"Cancelled", nil, false},
		"suppressed":               {"Rejected", suppression, false},
		"failed":                   {"Failed", nil, false},
		"sent":                     {"Sent", map[string]any{"dead_at": nil, "sent_at": now}, false},
		"stored without its time":  {"Rejected", map[string]any{"last_error_category": "suppressed", "last_error_code": "replaced", "replaced_at": nil}, false},
		"blocking its key":         {"Failed", map[string]any{"blocks_key": true}, true},
		"kept by a later schedule": {"Pending", map[string]any{"dead_at": nil}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h, db := open(t, Options{Reveal: revealAll})
			enqueue(t, db, 1, outbox.Message{Topic: "prices", OrderingKey: "sku:7", Recipient: "shop-1"})
			columns := map[string]any{"status": strings.ToLower(c.status), "dead_at": now, "replaced_at": now}
			maps.Copy(columns, c.columns)
			require.NoError(t, db.Table("outbox").Where("id = 1").Updates(columns).Error)
			page := pageText(get(t, h, "/messages/1"))
			require.Contains(t, page, c.status+" Replaced")
			require.Contains(t, pageText(get(t, h, "/messages")), c.status+" Replaced")
			require.Equal(t, c.offers, strings.Contains(page, "Correct the recipient…"))
			require.Equal(t, c.offers && c.status == "Failed", strings.Contains(page, "Redrive…"))
			require.NotContains(t, page, "Send again…")
			require.NotContains(t, linkTo(t, h, "/messages/1", "sku:7"), "status")
		})
	}
}

func TestAProvidersCodeDoesNotMakeAMessageReplaced(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, outbox.Message{Topic: "prices", OrderingKey: "sku:7"})
	exec(t, db, `UPDATE outbox SET status = 'rejected', dead_at = created_at,
		last_error_category = 'rejected', last_error_code = 'replaced'`)
	page := pageText(get(t, h, "/messages/1"))
	require.NotContains(t, page, "Replaced")
	require.Contains(t, page, "Redrive…")
}

func TestASelectedSuppressedMessageCanBeCancelled(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, outbox.Message{Topic: "email"})
	exec(t, db, `UPDATE outbox SET status = 'rejected', dead_at = created_at,
		last_error_category = 'suppressed', last_error_code = 'bounced'`)
	visit(t, h, "/messages/1").press("Cancel…", "Cancel 1 message")
	require.Equal(t, map[outbox.Status]int{"cancelled": 1}, statuses(t, db))
}
