package dashboard

import (
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func sendWebhooks(t *testing.T, db *gorm.DB, tenants map[string]int) {
	for tenant, n := range tenants {
		enqueue(t, db, n, outbox.Message{Topic: "webhook", TenantID: tenant})
	}
	deliver(t, db, "webhook", "w", nil)
}

func TestAPauseIsAdvisedOnlyIfOtherTenantsDoBetter(t *testing.T) {
	type tenants = map[string]int
	for name, c := range map[string]struct {
		sent, failing tenants
		deletedSince  time.Duration // the sent records are deleted, and were sent so long ago
		advised       bool
	}{
		"an outage for everybody":  {tenants{"globex": 12, "acme": 8}, tenants{"globex": 12, "acme": 8}, 0, false},
		"only one tenant fails":    {tenants{"acme": 5}, tenants{"globex": 12}, 0, true},
		"too few others":           {tenants{"acme": 4}, tenants{"globex": 12}, 0, false},
		"others fail half as much": {tenants{"acme": 5}, tenants{"globex": 12, "acme": 5}, 0, true},
		"others fail more":         {tenants{"acme": 5}, tenants{"globex": 12, "acme": 6}, 0, false},
		"DeleteSent, successes":    {tenants{"acme": 5}, tenants{"globex": 12}, time.Minute, true},
		"DeleteSent, none lately":  {tenants{"acme": 5}, tenants{"globex": 12}, 10 * time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				h, db := open(t, Options{})
				sendWebhooks(t, db, c.sent)
				breakEndpoint(t, db, c.failing)
				if c.deletedSince > 0 {
					exec(t, db, "DELETE FROM outbox WHERE status = 'sent'")
					exec(t, db, "DELETE FROM outbox_minutes")
					exec(t, db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, 'webhook', 5, 0)",
						time.Now().Add(-c.deletedSince).Unix()/60)
				}
				for _, path := range []string{"/", "/failures", "/topic?topic=webhook"} {
					page := pageText(get(t, h, path))
					require.Contains(t, page, "12 of them for globex", path)
					require.Equal(t, c.advised, strings.Contains(page, "Pause this tenant"), path)
				}
				require.Len(t, getJSON(t, h, "/failures")["suspects"], 1)
			})
		})
	}
}

func TestAPauseIsAdvisedOnlyIfOtherTenantsBounceLess(t *testing.T) {
	for bounced, advised := range map[string]bool{"id % 4 = 0": false, "id % 4 = 0 AND tenant_id = 'globex'": true} {
		h, db := open(t, Options{})
		sendWebhooks(t, db, map[string]int{"globex": 80, "acme": 40})
		exec(t, db, "UPDATE outbox SET report_status = 'bounced' WHERE "+bounced)
		page := pageText(get(t, h, "/"))
		require.Contains(t, page, "20 are for globex")
		require.Equal(t, advised, strings.Contains(page, "Pause this tenant"), bounced)
	}
}

func TestAFleetComparesTheTenantsOfAllDatabases(t *testing.T) {
	for others, advised := range map[int]bool{4: false, 5: true} {
		fleet, eu, other := openFleet(t, everything)
		breakEndpoint(t, eu, map[string]int{"globex": 6})
		sendWebhooks(t, other, map[string]int{"acme": others})
		require.Equal(t, advised, strings.Contains(pageText(get(t, fleet, "/failures")), "Pause this tenant"))
	}
}

func TestAMissingDatabaseDoesNotHideTheAdviceOfAnother(t *testing.T) {
	fleet, eu, other := openFleet(t, everything)
	sendWebhooks(t, eu, map[string]int{"acme": 5})
	breakEndpoint(t, eu, map[string]int{"globex": 6})
	require.NoError(t, other.Migrator().DropTable("outbox"))
	require.Contains(t, pageText(get(t, fleet, "/failures")), "Pause this tenant")
}
