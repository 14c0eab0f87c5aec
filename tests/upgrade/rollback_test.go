package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// upgradeAndRollBack follows docs/upgrading.md while a release enqueues and delivers at all times.
// On PostgreSQL, no business transaction may fail, and the service cannot change the schema.
func upgradeAndRollBack(t *testing.T, program, engine string) {
	owner, journal := emptyDatabase(t, engine), rig.NewJournal(t)
	startEarlier(t, program, owner.Name(), owner.dsn, journal.Path())() // creates its tables
	service, grant := owner, func() {}
	if engine == "postgres" {
		service, grant = restrict(t, owner)
	}
	stopEarlier := startEarlier(t, program, service.Name(), service.dsn, journal.Path())

	goose := newTool(t, "goose")
	owner.outbox(t, 0, "migrate", "--dry-run", goose.flag())
	goose.up(t, owner)
	grant()
	owner.outbox(t, 0, "migrate", "--check")
	upgraded := owner.schema(t)

	require.NoError(t, service.Use(outbox.Plugin{SkipMigrate: true}))
	r := &rig.Rig{TB: t, DB: owner.DB}
	stopOrders := placeOrders(t, service.DB)
	stopToday := r.Start(r.Processor(service.DB, outbox.ProcessorConfig{
		Transports: rig.Only(journal.Transport("today", providerKey).Send),
	}))
	stopEarlier()
	awaitDeliveryBy(t, journal, "today")

	stopEarlier = startEarlier(t, program, service.Name(), service.dsn, journal.Path())
	stopToday()
	awaitDeliveryBy(t, journal, "earlier")
	receipts := stopOrders()
	r.Await("the earlier release has sent what this one has enqueued", func() bool {
		return r.Count("topic = ? AND status <> 'sent'", rig.Orders) == 0
	})
	stopEarlier()
	journal.RequireOnceEach(t, receipts)
	require.Equal(t, upgraded, owner.schema(t), "the earlier release keeps the schema")
}

// restrict returns the database as a service sees it that may only use the existing tables. grant
// runs the SQL that docs/security.md has for it.
func restrict(t *testing.T, owner database) (service database, grant func()) {
	role := "shop_" + owner.Migrator().CurrentDatabase()
	rig.Exec(t, owner.DB, "CREATE ROLE "+role+" LOGIN")
	t.Cleanup(func() { rig.Exec(t, owner.DB, "DROP OWNED BY "+role+"; DROP ROLE "+role) })
	rig.Exec(t, owner.DB, "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO "+role)
	dsn, err := url.Parse(owner.dsn)
	require.NoError(t, err)
	dsn.User = url.User(role)
	guide, err := os.ReadFile("../../docs/security.md")
	require.NoError(t, err)
	grants := regexp.MustCompile("(?s)```sql\n(.*?)```").FindStringSubmatch(string(guide))[1]
	grants = regexp.MustCompile(`\bshop\b`).ReplaceAllString(grants, role)
	service = database{rig.OpenGorm(t, postgres.Open(dsn.String()), gorm.Config{}), dsn.String()}
	return service, func() { rig.Exec(t, owner.DB, grants) }
}

// placeOrders enqueues messages until stop is called, which requires that all have committed.
func placeOrders(t *testing.T, db *gorm.DB) (stop func() []outbox.Receipt) {
	ctx, cancel := context.WithCancel(t.Context())
	var receipts []outbox.Receipt
	var failed error
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			failed = errors.Join(failed, db.Transaction(func(tx *gorm.DB) error {
				receipt, err := outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders, IdempotencyKey: fmt.Sprint(n)})
				receipts = append(receipts, receipt)
				return err
			}))
			rig.Pass(10 * time.Millisecond)
		}
	})
	t.Cleanup(running.Wait)
	return func() []outbox.Receipt {
		cancel()
		running.Wait()
		require.NoError(t, failed)
		return receipts
	}
}

// awaitDeliveryBy waits for a further delivery by a worker.
func awaitDeliveryBy(t *testing.T, journal *rig.Journal, who string) {
	before := len(journal.Events(t))
	rig.Await(t, who+" delivers", func() bool {
		events := journal.Events(t)
		return len(events) > before && events[len(events)-1].Who == who
	})
}
