package enqueue

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// eachEngineWith runs the test on a fresh database of each engine, with the plugin installed.
func eachEngineWith(t *testing.T, p outbox.Plugin, test func(t *testing.T, db *gorm.DB)) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(p))
			test(t, db)
		})
	}
}

// latest returns a message that replaces the earlier ones of its tenant.
func latest(tenant, key, recipient string) outbox.Message {
	m := rig.Keyed("price", tenant, key)
	m.Recipient, m.OrderingKey, m.Replace = recipient, "product:1", true
	return m
}

// pending returns a column of the pending records.
func pending(t *testing.T, db *gorm.DB, column string) (values []string) {
	t.Helper()
	found := db.Table("outbox").Where("status = 'pending'").Order("id")
	require.NoError(t, found.Pluck(column, &values).Error)
	return values
}

type routeEndpoint struct {
	ID  int64
	URL string
}

// routedPayment is a model that declares a message.
type routedPayment struct {
	ID    int64
	Cents int
}

func (routedPayment) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{rig.Mail("paid")}, nil
}

// hookedPayment is a model that enqueues in a hook.
type hookedPayment struct {
	ID    int64
	Cents int
}

func (hookedPayment) TableName() string { return "routed_payments" }

func (hookedPayment) AfterCreate(tx *gorm.DB) error {
	_, err := outbox.Enqueue(tx, rig.Mail("paid"))
	return err
}

// toEndpointsWithContext begins its query with WithContext, as code with a timeout or a span does.
func toEndpointsWithContext(tx *gorm.DB, m outbox.Message) (copies []outbox.Message, err error) {
	var endpoints []routeEndpoint
	err = tx.WithContext(tx.Statement.Context).Find(&endpoints).Error
	for _, e := range endpoints {
		m.Recipient = e.URL
		copies = append(copies, m)
	}
	return copies, err
}

// On the handle of a hook, GORM's WithContext repeats the INSERT that the hook was called for.
func TestARouteDoesNotInheritTheStatementOfItsCaller(t *testing.T) {
	for name, enqueue := range map[string]func(tx *gorm.DB) error{
		"clause": func(tx *gorm.DB) error {
			if err := tx.Exec("INSERT INTO routed_payments (cents) VALUES (5)").Error; err != nil {
				return err
			}
			_, err := outbox.Enqueue(tx.Where("id = 0"), rig.Mail("paid"))
			return err
		},
		"hook":     func(tx *gorm.DB) error { return tx.Create(&hookedPayment{Cents: 5}).Error },
		"declared": func(tx *gorm.DB) error { return tx.Create(&routedPayment{Cents: 5}).Error },
	} {
		t.Run(name, func(t *testing.T) {
			p := outbox.Plugin{Route: toEndpointsWithContext}
			eachEngineWith(t, p, func(t *testing.T, db *gorm.DB) {
				require.NoError(t, db.AutoMigrate(&routeEndpoint{}, &routedPayment{}))
				require.NoError(t, db.Create(&routeEndpoint{URL: "https://a.invalid"}).Error)
				require.NoError(t, db.Transaction(enqueue))
				require.EqualValues(t, 1, rig.Count(t, db, "routed_payments"), "payments")
				require.Equal(t, []string{"https://a.invalid"}, pending(t, db, "recipient"))
			})
		})
	}
}

func TestJoinAndConsumeOnceDoNotPassOnClauses(t *testing.T) {
	eachEngineWith(t, outbox.Plugin{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, rig.Mail("paid"))
		sees := func(tx *gorm.DB) error {
			require.Len(t, pending(t, tx.WithContext(t.Context()), "type"), 1)
			user, _ := tx.Get("user")
			require.Equal(t, "ana", user, "settings are kept")
			return nil
		}
		tx := rig.Begin(t, db, nil)
		ran, err := outbox.ConsumeOnce(tx.Set("user", "ana").Where("id = 0"), "c", "m", sees)
		require.NoError(t, err)
		require.True(t, ran)
		scoped := db.Set("user", "ana").Where("id = 0")
		require.NoError(t, sees(outbox.Join(scoped, tx.Statement.ConnPool.(*sql.Tx))))
	})
}

// Two tenants use the same keys for different things, so their copies for a third one differ too.
func TestCopiesFromTwoTenantsForAThirdAreKeptApart(t *testing.T) {
	toParentToo := func(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
		other := m
		other.TenantID = "parent"
		return []outbox.Message{m, other}, nil
	}
	for name, m := range map[string]outbox.Message{
		"idempotency key": rig.Keyed("paid", "", "invoice:1"), "Replace": latest("", "", ""),
	} {
		t.Run(name, func(t *testing.T) {
			eachEngineWith(t, outbox.Plugin{Route: toParentToo}, func(t *testing.T, db *gorm.DB) {
				for _, m.TenantID = range []string{"a", "b"} {
					rig.Enqueue(t, db, m)
				}
				want := []string{"a", "parent", "b", "parent"}
				require.Equal(t, want, pending(t, db, "tenant_id"))
			})
		})
	}
}

// The route takes the tenant from a row, and so in the spelling of its column.
func TestTheKeysOfCopiesDoNotDependOnHowATenantIsSpelled(t *testing.T) {
	const id = "f47ac10b-58cc-4372-8567-0e02b2c3d479"
	for kind, spellings := range map[string][]string{
		"uuid": {strings.ToUpper(id), id}, "bigint": {"007", "7"},
	} {
		t.Run(kind, func(t *testing.T) {
			route := func(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
				m.TenantID = spellings[1]
				return []outbox.Message{m}, nil
			}
			p := outbox.Plugin{Tenant: outbox.TenantColumn{Type: kind}, Route: route}
			eachEngineWith(t, p, func(t *testing.T, db *gorm.DB) {
				for _, tenant := range spellings {
					rig.Enqueue(t, db, latest(tenant, "", ""))
				}
				require.Equal(t, []string{"product:1"}, pending(t, db, "ordering_key"))
			})
		})
	}
}
