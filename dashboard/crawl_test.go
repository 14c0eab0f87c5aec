package dashboard

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// openWithAllStates returns an outbox in which the tenant acme has messages in every state. They
// fit on one page, so that a list shows everything that matches.
func openWithAllStates(t *testing.T) *gorm.DB {
	db := sqlitetest.Open(t)
	rejection := policy.Failure{Category: policy.CategoryTemplate, Code: "422"}
	outage := errors.New("unavailable")
	attempt := func(m outbox.Message, result error) int64 {
		m.Recipient, m.Payload = "ana@example.invalid", "order"
		id := enqueue(t, db, 1, m)
		deliver(t, db, m.Topic, "w", result)
		return id
	}
	set := func(id int64, columns string, values ...any) {
		require.NoError(t, db.Exec("UPDATE outbox SET "+columns+" WHERE id = "+itoa(id), values...).Error)
	}
	attempt(sale, nil)
	backdate(t, db, 2*purgeAge)

	set(attempt(sale, nil), "report_status = 'bounced'")
	set(attempt(sale, nil), "report_status = 'failed', report_code = 'X131'")
	set(attempt(sale, rejection), "blocks_key = true, ordering_key = 'k'")
	set(attempt(sale, rejection), "status = 'failed'")
	set(attempt(sale, rejection), "status = 'expired'")
	set(attempt(sale, rejection), "status = 'cancelled'")
	attempt(sale, policy.Failure{Category: policy.CategorySuppressed})
	attempt(outbox.Message{Topic: "email", TenantID: "acme"}, rejection)
	attempt(outbox.Message{Topic: "sms", TenantID: "globex"}, rejection)
	attempt(outbox.Message{Topic: "email", TenantID: "globex"}, outage)
	attempt(sale, outage)
	putInFlight(t, db, attempt(sale, outage))
	enqueue(t, db, 1, sale)
	enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme", OrderingKey: "k", Delay: week})
	backdate(t, db, 20*time.Minute)
	require.NoError(t, db.Exec("UPDATE outbox SET due_at = ? WHERE status = 'pending' AND attempts > 0",
		time.Now().Add(time.Hour).UTC()).Error)

	lane := outbox.Lane{Topic: "email", TenantID: "acme"}
	require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
	_, err := outbox.Plugin{}.BeginOperation(db, outbox.Operation{
		Action: "cancel", State: outbox.OperationFinished,
		Filter: outbox.Filter{Topic: lane.Topic, TenantID: lane.TenantID},
	})
	require.NoError(t, err)
	require.NoError(t, db.Exec("UPDATE outbox_operations SET state = 'stopped'").Error)
	enqueue(t, db, 1, outbox.Message{Topic: "sms", TenantID: "acme"})
	return db
}

// openToCrawl returns a dashboard, or a fleet whose second database has little to act on.
func openToCrawl(t *testing.T, fleet bool, authorize func(*http.Request, Action) error) http.Handler {
	o := Options{Authorize: authorize, Reveal: func(*http.Request, outbox.Record) bool { return true }}
	if !fleet {
		h, err := New(openWithAllStates(t), o)
		require.NoError(t, err)
		return h
	}
	us := sqlitetest.Open(t)
	enqueue(t, us, 1, outbox.Message{Topic: "email", TenantID: "acme", Delay: week})
	f, err := NewFleet(map[string]*gorm.DB{"EU": openWithAllStates(t), "US": us}, o)
	require.NoError(t, err)
	return f
}

// pathsOfPages returns the paths of the routes that show a page, in the form of crawler.reached.
func pathsOfPages(prefix string, routes map[string]methods, except ...string) (paths []string) {
	for path, m := range routes {
		path = strings.NewReplacer("{$}", "", "{id}", "N", "{number}", "N").Replace(path)
		if m.get != nil && path != "/assets/{name}" && path != "/messages/N/correct" && !slices.Contains(except, path) {
			paths = append(paths, prefix+path)
		}
	}
	return paths
}

func TestNoLinkOrButtonIsADeadEnd(t *testing.T) {
	// No link leads a tenant's user to these pages.
	general := []string{"/", "/topic", "/lanes", "/rate", "/workers", "/operations", "/operations/N"}
	for _, c := range []struct {
		name, start string
		fleet       bool
		authorize   func(*http.Request, Action) error
		unreached   []string
	}{
		{"administrator", "/", false, everything, nil},
		{"tenant", "/messages?tenant=acme", false, confinedToAcme, general},
		{"fleet", "/", true, everything, nil},
		{"tenant of a fleet", "/messages?tenant=acme", true, confinedToAcme, general},
	} {
		t.Run(c.name, func(t *testing.T) {
			withoutHurry(t, func(t *testing.T) {
				found := tryEverything(t, openToCrawl(t, c.fleet, c.authorize), c.start)

				paths := pathsOfPages("", new(Handler).routes(), c.unreached...)
				buttons := []string{
					"Retry all now… pending,processing", "Retry now… pending,processing",
					"Cancel all… pending,processing", "Cancel… pending,processing",
					"Redrive all… rejected,failed,expired", "Redrive… rejected,failed,expired",
					"Redrive N…", "Send all again…", "Send again…", "Purge all…", "Purge…", "Delete content…",
				}
				if c.fleet { // content is deleted in one database at a time
					paths = append(pathsOfPages("/databases/EU", new(Handler).routes(), c.unreached...),
						pathsOfPages("", new(Fleet).routes(), append(c.unreached, "/redact")...)...)
					for _, action := range []string{"Retry now", "Redrive", "Cancel", "Send again", "Purge"} {
						buttons = append(buttons, action+" in all databases…")
					}
				}
				require.Subset(t, namesIn(found.reached), paths)
				require.Subset(t, namesIn(found.pressed), buttons)
			})
		})
	}
}
