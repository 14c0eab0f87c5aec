//go:build vitess

// Package vitess tests the outbox on keyspaces with two shards and with one. scripts/vitess.sh starts
// the server and sets OUTBOX_VITESS to its address.
package vitess

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/oneshard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// tenants are on both shards: a on -80, and the others on 80-.
var tenants = []string{"a", "b", "c", "d"}

// oneShard makes Vitess refuse a transaction that needs two shards.
const oneShard = "&transaction_mode=%27single%27"

func open(t *testing.T, database, options string) *gorm.DB {
	t.Helper()
	dsn := "root@tcp(" + os.Getenv("OUTBOX_VITESS") + ")/" + database + "?charset=utf8mb4&parseTime=true"
	return rig.OpenGorm(t, mysql.Open(dsn+options), gorm.Config{})
}

// newShop returns a handle for an application, with empty tables.
func newShop(t *testing.T) *gorm.DB {
	t.Helper()
	db := open(t, "shop", "&interpolateParams=true"+oneShard)
	for _, table := range []string{"", "_lanes", "_minutes", "_operations", "_workers", "_handlers", "_processed"} {
		require.NoError(t, db.Exec("DROP TABLE IF EXISTS outbox"+table).Error)
	}
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Await(t, "the gate knows the columns", func() bool {
		return db.Exec("SELECT status FROM outbox WHERE tenant_id = 'a'").Error == nil
	})
	return db
}

// openShards returns a handle with the plugin for each shard of the shop.
func openShards(t *testing.T) (shards [2]*gorm.DB) {
	t.Helper()
	for i, name := range []string{"shop:-80", "shop:80-"} {
		shards[i] = open(t, name, "&interpolateParams=true")
		require.NoError(t, shards[i].Use(outbox.Plugin{SkipMigrate: true}))
	}
	return shards
}

func TestTheApplicationStaysOnOneShard(t *testing.T) {
	db := newShop(t)
	require.NoError(t, db.Exec("CREATE TABLE IF NOT EXISTS orders (id bigint PRIMARY KEY, tenant_id varchar(255) NOT NULL)").Error)
	for _, tenant := range tenants {
		t.Run(tenant, func(t *testing.T) { oneshard.Application(t, db, tenant) })
	}
}

// Many calls need the same keys at the same time, in opposite orders. MySQL may end one of them with a
// deadlock, after which an application runs its transaction again.
func TestRacedKeys(t *testing.T) {
	db := newShop(t)
	var callers sync.WaitGroup
	for caller := range 8 {
		callers.Go(func() {
			for n := range 10 {
				ms := []outbox.Message{
					rig.Keyed("x", "a", fmt.Sprint(n)), rig.Keyed("x", "a", fmt.Sprint(n+1)),
				}
				if caller%2 == 0 {
					ms[0], ms[1] = ms[1], ms[0]
				}
				for deadlock := true; deadlock; {
					err := db.Transaction(func(tx *gorm.DB) error {
						_, err := outbox.EnqueueAll(tx, ms)
						return err
					})
					deadlock = err != nil && strings.Contains(err.Error(), "Error 1213")
					if err != nil && !deadlock {
						t.Errorf("enqueue: %v", err)
					}
				}
			}
		})
	}
	callers.Wait()
	require.Equal(t, 11, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox"))
}

func TestAFleetDeliversOnEachShard(t *testing.T) {
	db := newShop(t)
	mail := &rig.Mailbox{}
	fleet := &outbox.Fleet{
		List: outbox.VitessShards(db, "shop"),
		Open: func(_ context.Context, shard string) (*gorm.DB, error) {
			db := open(t, shard, "&interpolateParams=true")
			return db, db.Use(outbox.Plugin{})
		},
		Processor: outbox.ProcessorConfig{
			Transports:   map[string]outbox.Transport{"email": mail},
			PollInterval: 20 * time.Millisecond,
		},
	}
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- fleet.Run(ctx) }()
	for n := range 100 {
		m := rig.Keyed(fmt.Sprint(n), tenants[n%len(tenants)], fmt.Sprint(n))
		m.OrderingKey = fmt.Sprint(n % 8)
		rig.Enqueue(t, db, m)
	}
	rig.Await(t, "all are sent", func() bool { return len(mail.Deliveries()) == 100 })
	totals := fleet.Totals()
	require.Len(t, totals, 2)
	for shard, total := range totals {
		require.NotZero(t, total.Claimed, shard)
	}
	end()
	require.NoError(t, <-ended)
	require.Equal(t, 100, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status = 'sent'"))
	require.Len(t, mail.Deliveries(), 100, "each message is sent once")
}

// The table is too large for an ordinary index build on PostgreSQL, which must not matter here.
func TestALargeShardedTableIsUpgraded(t *testing.T) {
	shop := newShop(t)
	for _, tenant := range tenants {
		m := outbox.Message{Topic: "email", TenantID: tenant}
		rig.Enqueue(t, shop, slices.Repeat([]outbox.Message{m}, 2600)...)
	}
	db := open(t, "shop", "&interpolateParams=true")
	rig.Exec(t, db, "UPDATE outbox SET status = 'sent', sent_at = created_at, "+
		"expires_at = '1227-01-05 00:00:00' WHERE id % 100 = 0")
	rig.Exec(t, db, "ALTER TABLE outbox DROP COLUMN cancelled_at, DROP COLUMN replaced_at")
	// Only the gate words it like this. It then refuses the column for a while after the upgrade too.
	rig.Await(t, "the gate knows the old table", func() bool {
		err := db.Exec("SELECT outbox.cancelled_at FROM outbox LIMIT 1").Error
		return err != nil && strings.Contains(err.Error(), "not found")
	})

	application := open(t, "shop", "&interpolateParams=true"+oneShard)
	require.NoError(t, application.Use(outbox.Plugin{}))
	steps, err := outbox.MigrationPlan(application)
	require.NoError(t, err)
	require.Empty(t, steps)
	sent := rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status = 'sent'")
	require.NotZero(t, sent)
	require.Equal(t, sent, rig.Scalar[int](t, db,
		"SELECT count(*) FROM outbox WHERE cancelled_at IS NOT NULL AND expires_at = '2027-01-05 00:00:00'"))
}

func TestWhatCannotWorkIsRefused(t *testing.T) {
	db := newShop(t)
	_, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "all shards")
	err = outbox.Pause(db, outbox.Lane{Topic: "email"}, outbox.PauseOptions{})
	require.ErrorContains(t, err, "all shards", "it would stop one shard only")
	db = open(t, "shop", "&interpolateParams=true")
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	err = outbox.Pause(db, outbox.Lane{Topic: "email"}, outbox.PauseOptions{})
	require.ErrorContains(t, err, "all shards", "without a migration, too")
	err = open(t, "shop:-80", "").Use(outbox.Plugin{})
	require.ErrorContains(t, err, "interpolateParams=true")
}

func TestAutoIncrementOnAShardIsRefused(t *testing.T) {
	gate := newShop(t)
	require.NoError(t, gate.Exec("ALTER TABLE outbox MODIFY id bigint NOT NULL AUTO_INCREMENT").Error)
	install := func() error {
		return open(t, "shop:80-", "&interpolateParams=true").Use(outbox.Plugin{SkipMigrate: true})
	}
	err := install()
	require.ErrorContains(t, err, "AUTO_INCREMENT")
	_, advice, _ := strings.Cut(err.Error(), "then run: ")
	require.NoError(t, gate.Exec(advice).Error)
	require.NoError(t, install())
}

// The processor of one shard has leased all its messages and stands still, like a killed one.
func TestAShardWithoutAProcessorDelaysNoOther(t *testing.T) {
	gate := newShop(t)
	for _, tenant := range tenants {
		rig.Enqueue(t, gate, rig.Keyed("x", tenant, "1"))
	}
	shards := openShards(t)
	var meanwhile outbox.Summary
	var once sync.Once
	late := rig.Drain(t, shards[0], outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		once.Do(func() { meanwhile = rig.Drain(t, shards[1], &rig.Mailbox{}) })
		return "", nil
	}))
	require.NotZero(t, meanwhile.Sent)
	require.Equal(t, len(tenants), meanwhile.Sent+late.Sent)
}
