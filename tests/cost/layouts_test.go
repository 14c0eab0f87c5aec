package cost

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkLayout checks the plans of calls in a new table, each of which may read so many rows. It
// returns their results.
func checkLayout(t *testing.T, l layout, rows int) []result {
	d := &database{engine: postgresEngine, dsn: postgresEngine.start(t)(t), plans: &planLog{}}
	d.connect(t, l.plugin, nil) // it creates the tables
	results := d.measure(t, l)
	for i, got := range results {
		t.Run(l.entries[i].name, func(t *testing.T) { checkPlans(t, got, rows) })
	}
	return results
}

// partitionByTenant replaces the empty table by one with 32 partitions and the same indexes.
const partitionByTenant = `DO $$
DECLARE
	indexes text[] := ARRAY(
		SELECT indexdef FROM pg_indexes WHERE tablename = 'outbox' AND indexname <> 'outbox_pkey');
	definition text;
BEGIN
	CREATE TABLE parted (LIKE outbox, PRIMARY KEY (id, tenant_id)) PARTITION BY HASH (tenant_id);
	DROP TABLE outbox;
	ALTER TABLE parted RENAME TO outbox;
	FOR n IN 0..31 LOOP
		EXECUTE format(
			'CREATE TABLE outbox_%s PARTITION OF outbox FOR VALUES WITH (MODULUS 32, REMAINDER %1$s)', n);
	END LOOP;
	FOREACH definition IN ARRAY indexes LOOP
		EXECUTE definition;
	END LOOP;
END $$`

func TestFairClaimsOnPartitionsAreNotCompiled(t *testing.T) {
	rig.Long(t, "large tables")
	partition := func(d *database, t *testing.T, db *gorm.DB) {
		rig.Exec(t, db, partitionByTenant)
		d.insert(t, db, burst, fmt.Sprintf(d.ago, "2"), fewTenants)
		rig.Exec(t, db, "ANALYZE outbox")
	}
	checkLayout(t, layout{
		plugin: outbox.Plugin{Fair: true}, prepare: partition, entries: []entry{drain(burst, accepting)},
	}, 2*perMessage*burst) // each step of a walk reads a row of every partition
}

func TestOrderedClaimsInALargeTableAreNotCompiled(t *testing.T) {
	rig.Long(t, "large tables")
	fill := func(d *database, t *testing.T, db *gorm.DB) {
		then := fmt.Sprintf(d.ago, "3600")
		d.insert(t, db, 1_000_000, then, columns{
			"status": "'sent'", "sent_at": then, "idempotency_key": "NULL",
			"ordering_key": "concat('order:', n)",
			"topic":        "CASE n % 3 WHEN 0 THEN 'audit' WHEN 1 THEN 'webhook' ELSE '" + email + "' END",
		})
		d.insert(t, db, 250_000, then, columns{
			"idempotency_key": "NULL", "ordering_key": "concat('key:', n % 10)",
		})
		d.updateStatistics(t, db)
	}
	var claims []entry
	for _, mode := range []string{"force_custom_plan", "force_generic_plan"} {
		for _, run := range []int{10, 100, 1000} {
			claims = append(claims, entry{name: fmt.Sprint(mode, ", ", run), call: func(w *world) error {
				rig.Exec(w.t, w.db, "SET plan_cache_mode = "+mode)
				tx := rig.Begin(w.t, w.db)
				defer tx.Rollback() // or the leases would block the keys for the next claim
				q := w.store(false).On(tx)
				r := store.ClaimRequest{Topic: email, Limit: 1000, Run: run, Lease: time.Hour}
				claimed, _, err := q.ClaimOrdered(w.t.Context(), r)
				r.After = "last" // a claim that finds nothing runs a second statement
				_, _, emptyErr := q.ClaimOrdered(w.t.Context(), r)
				return some(claimed, errors.Join(err, emptyErr))
			}})
		}
	}
	// An estimate that depends on the table is several times higher if its rows are wider.
	for _, got := range checkLayout(t, layout{prepare: fill, entries: claims}, perMessage*1000) {
		for _, p := range got.plans {
			require.Less(t, p.estimate(), jitAboveCost/4.0, p)
		}
	}
}

func TestCallsForABusyKeyReadOnlyAPartOfIt(t *testing.T) {
	rig.Long(t, "large tables")
	fill := func(d *database, t *testing.T, db *gorm.DB) {
		then := fmt.Sprintf(d.ago, "86400 - n")
		d.insert(t, db, 20_000, then, columns{
			"tenant_id": "''", "ordering_key": "'busy'", "attempts": "CASE WHEN n = 1 THEN 1 ELSE 0 END",
			"failing_since": "CASE WHEN n = 1 THEN " + then + " END",
		})
		d.updateStatistics(t, db)
	}
	key := outbox.Filter{Topic: email, OrderingKey: "busy"}
	pending, first := key, key
	pending.Statuses, first.Limit = []outbox.Status{outbox.StatusPending}, 1
	checkLayout(t, layout{prepare: fill, entries: []entry{
		{name: "List", call: func(w *world) error {
			pending.Many = true
			return some(outbox.List(w.db, outbox.ListOptions{Filter: pending}))
		}},
		{name: "Failing", call: func(w *world) error { return some(outbox.Failing(w.db, key)) }},
		{name: "Cancel", call: inTx(func(_ *world, tx *gorm.DB) error {
			return one(outbox.Cancel(tx, first))
		})},
	}}, 1000+noise)
}

func TestALongKeyIsFoundWithoutReadingABurst(t *testing.T) {
	rig.Long(t, "large tables")
	key := strings.Repeat("k", 190)
	fill := func(d *database, t *testing.T, db *gorm.DB) {
		history{Backlog: 3000, BacklogKeys: keyEach, Maintenance: "VACUUM ANALYZE", BurstKeys: keyEach}.
			replay(d, t, db)
		rig.Enqueue(t, db, outbox.Message{Topic: email, Type: "receipt", OrderingKey: key})
	}
	l := layout{prepare: fill, entries: []entry{{name: "Cancel", call: inTx(func(_ *world, tx *gorm.DB) error {
		return one(outbox.Cancel(tx, outbox.Filter{Topic: email, OrderingKey: key}))
	})}}}
	checkLayout(t, l, noise)
	checkLayout(t, underPolicy(l), noise)
}

func TestTheTenantColumnMayBeNamedLikeAJoin(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{Fair: true, Tenant: outbox.TenantColumn{Name: "first_rows"}}))
	rig.Enqueue(t, db, rig.Keyed("receipt", "acme", "a"),
		outbox.Message{Topic: email, Type: "receipt", OrderingKey: "a"})

	require.Equal(t, 2, rig.Drain(t, db, outbox.TransportFunc(rig.Accept)).Sent)
}

func TestFairDeliversFromANarrowTenantColumn(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{Fair: true, Tenant: outbox.TenantColumn{Type: "bigint"}}))
	rig.Exec(t, db, "ALTER TABLE outbox ALTER COLUMN tenant_id TYPE integer")
	rig.Enqueue(t, db, rig.Keyed("receipt", "-7", "a"), rig.Keyed("receipt", "7", "a"))

	require.Equal(t, 2, rig.Drain(t, db, outbox.TransportFunc(rig.Accept)).Sent)
}

// The copies of a long key have "#" where the key goes on. A collation for a language sorts "_"
// before "#", and "C" sorts it after, so the column and the database can disagree.
func TestALongKeyIsFoundInAColumnWithItsOwnCollation(t *testing.T) {
	for _, collation := range []string{"C", "default", "und-x-icu"} {
		t.Run(collation, func(t *testing.T) {
			db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{}))
			if rig.Scalar[int](t, db, "SELECT count(*) FROM pg_collation WHERE collname = ?", collation) == 0 {
				t.Skip("this server was built without ICU")
			}
			rig.Exec(t, db, `ALTER TABLE outbox ALTER COLUMN ordering_key TYPE text COLLATE "`+collation+`"`)
			for _, letter := range []string{"_", "!", "-", " ", "0", "z", "Z"} {
				key := "a" + strings.Repeat(letter, 188) + "z"
				rig.Enqueue(t, db, outbox.Message{Topic: email, Type: "receipt", OrderingKey: key})
				require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
					return one(outbox.Cancel(tx, outbox.Filter{Topic: email, OrderingKey: key}))
				}), "%q in %s", letter, collation)
			}
		})
	}
}
