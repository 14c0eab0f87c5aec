package contract

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var schemaChecks = []check{
	{"is made once", checkMigrateTwice},
	{"is made inside a transaction", checkMigrateInTransaction},
	{"is made by many at once", checkMigrateRace},
	{"can be made by hand", checkMigrationSQL},
	{"keeps what is there", checkMigrateKeeps},
	{"gains the columns that it lacks", checkMigrateUpgrades},
	{"can be checked for obstacles", checkObstacles},
	{"has two outboxes side by side", checkTwoOutboxes},
	{"has one outbox under any name", checkOnlyOutbox},
}

// checkObstacles runs the queries behind the warnings of NewProcessor, which ignores their errors.
func checkObstacles(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("one"))
	p := table.Locate(db, outbox.Plugin{})
	s, err := store.New(db.Name(), store.Options{
		Table: p.Table, TenantName: p.Tenant.Name, TenantType: "text", Record: outbox.Record{},
	})
	require.NoError(t, err)
	_, err = s.Check(t.Context(), db, store.BeforeDelivery)
	require.NoError(t, err)
}

// indexes are the suffixes of the index names of an outbox on every engine.
var indexes = []string{"_key", "_due", "_dead", "_external"}

// hasTable reports whether a table exists. On MySQL it does not ask GORM, which finds no table
// behind a Vitess gate.
func hasTable(db *gorm.DB, name string) bool {
	if db.Name() == "mysql" {
		return table.Plain(db).Exec("SHOW COLUMNS FROM "+name).Error == nil
	}
	return table.Plain(db).Migrator().HasTable(name)
}

// hasIndex is like hasTable, for an index of a table.
func hasIndex(t *testing.T, db *gorm.DB, name, index string) bool {
	t.Helper()
	if db.Name() != "mysql" {
		return table.Plain(db).Migrator().HasIndex(name, index)
	}
	var found []map[string]any
	show := "SHOW INDEX FROM " + name + " WHERE Key_name = '" + index + "'"
	require.NoError(t, table.Plain(db).Raw(show).Scan(&found).Error)
	return len(found) > 0
}

func requireSchema(t *testing.T, db *gorm.DB, name string) {
	t.Helper()
	require.True(t, hasTable(db, name))
	require.True(t, hasTable(db, name+"_processed"))
	require.True(t, hasTable(db, name+"_lanes"))
	require.True(t, hasTable(db, name+"_minutes"))
	require.True(t, hasTable(db, name+"_operations"))
	require.True(t, hasTable(db, name+"_workers"))
	for _, ending := range indexes {
		require.True(t, hasIndex(t, db, name, name+ending), "index %s%s", name, ending)
	}
}

// columns returns the types of the columns of a table.
func columns(t *testing.T, db *gorm.DB, name string) map[string]string {
	t.Helper()
	found := map[string]string{}
	if db.Name() == "mysql" { // see hasTable
		var shown []struct{ Field, Type, Null string }
		require.NoError(t, table.Plain(db).Raw("SHOW COLUMNS FROM "+name).Scan(&shown).Error)
		for _, c := range shown {
			found[c.Field] = c.Type + " null: " + c.Null
		}
		return found
	}
	types, err := table.Plain(db).Table(name).Migrator().ColumnTypes(name)
	require.NoError(t, err)
	for _, c := range types {
		nullable, _ := c.Nullable()
		found[c.Name()] = c.DatabaseTypeName() + map[bool]string{true: " null"}[nullable]
	}
	return found
}

func checkMigrateTwice(t *testing.T, db *gorm.DB) {
	install(t, db)
	requireSchema(t, db, outbox.DefaultTable)
	receipts := enqueue(t, db, keyed("k", "one"))
	for i := 0; i < 2; i++ {
		require.NoError(t, outbox.Migrate(db))
		require.NoError(t, outbox.Plugin{Table: outbox.DefaultTable}.Migrate(db))
	}
	requireSchema(t, db, outbox.DefaultTable)
	require.Equal(t, receipts[0].ID, record(t, db, receipts[0].ID).ID)
	require.Equal(t, repeat(receipts[0]), enqueue(t, db, keyed("k", "again"))[0])
}

// transactionalSchema reports whether the engine can roll back a change of the schema.
func transactionalSchema(t *testing.T, db *gorm.DB) bool {
	t.Helper()
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
		require.NoError(t, tx.Exec("CREATE TABLE undone (id integer PRIMARY KEY)").Error)
		return errTest
	}), errTest)
	return !hasTable(db, "undone")
}

func checkMigrateInTransaction(t *testing.T, db *gorm.DB) {
	p := outbox.Plugin{Table: outbox.DefaultTable, SkipMigrate: true}
	require.NoError(t, db.Use(p))
	require.False(t, hasTable(db, outbox.DefaultTable), "SkipMigrate")
	if !transactionalSchema(t, db) {
		require.NoError(t, db.AutoMigrate(&shopOrder{}))
		require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
			require.NoError(t, tx.Create(&shopOrder{ID: 7}).Error)
			require.Error(t, outbox.Migrate(tx), "it would commit the transaction")
			return errTest
		}), errTest)
		requireOrders(t, db)
		return
	}
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
		require.NoError(t, outbox.Migrate(tx))
		enqueueIn(t, tx, mail("undone"))
		return errTest
	}), errTest)
	require.False(t, hasTable(db, outbox.DefaultTable), "the migration is rolled back")

	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		require.NoError(t, p.Migrate(tx))
		require.NoError(t, p.Migrate(tx))
		enqueueIn(t, tx, mail("kept"))
		return nil
	}))
	requireSchema(t, db, outbox.DefaultTable)
	require.Equal(t, 1, once(t, db, configure(outboxtest.NewRecorder())).Sent)
}

func checkMigrateRace(t *testing.T, db *gorm.DB) {
	const n = 8
	errs := make([]error, n)
	var all sync.WaitGroup
	start := make(chan struct{})
	for i := 0; i < n; i++ {
		all.Add(1)
		go func() {
			defer all.Done()
			<-start
			errs[i] = outbox.Plugin{Table: outbox.DefaultTable}.Migrate(db)
		}()
	}
	close(start)
	all.Wait()
	require.NoError(t, errors.Join(errs...))
	requireSchema(t, db, outbox.DefaultTable)
}

func checkMigrationSQL(t *testing.T, db *gorm.DB) {
	byHand := outbox.Plugin{
		Table: "by_hand", SkipMigrate: true, Tenant: outbox.TenantColumn{Name: "club_id", Type: "uuid"},
	}
	script, err := outbox.MigrationSQL(db.Dialector.Name(), byHand)
	require.NoError(t, err)
	for i := 0; i < 2; i++ { // every statement is idempotent
		execScript(t, db, script)
	}
	requireSchema(t, db, "by_hand")
	migrated := byHand
	migrated.Table = "migrated"
	require.NoError(t, migrated.Migrate(db))
	for _, suffix := range []string{"", "_processed", "_lanes", "_minutes", "_operations", "_workers", "_handlers"} {
		want := columns(t, db, "migrated"+suffix)
		require.NotEmpty(t, want)
		require.Equal(t, want, columns(t, db, "by_hand"+suffix))
	}
	before := columns(t, db, "by_hand")
	require.NoError(t, byHand.Migrate(db))
	require.Equal(t, before, columns(t, db, "by_hand"))

	installInShop(t, db, byHand)
	m := mail("one")
	m.TenantID = "00000000-0000-0000-0000-00000000000a"
	enqueue(t, db, m)
	require.Equal(t, 1, once(t, db, configure(outboxtest.NewRecorder())).Sent)
	for _, want := range []bool{true, false} {
		ran, err := consume(db, "credits", "m1", 1, fine)
		require.NoError(t, err)
		require.Equal(t, want, ran)
	}
	_, err = outbox.MigrationSQL("no such engine", byHand)
	require.ErrorIs(t, err, outbox.ErrInvalid)
}

// checkMigrateKeeps verifies that a migration keeps rows and the columns that the application
// added.
func checkMigrateKeeps(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("one"))
	require.NoError(t, db.Exec("ALTER TABLE outbox ADD COLUMN note text").Error)
	change(t, db, values{"note": "the app's own"})
	require.NoError(t, outbox.Migrate(db))
	enqueue(t, db, mail("two"))
	require.Equal(t, 2, once(t, db, configure(outboxtest.NewRecorder())).Sent)
	var notes []string
	require.NoError(t, db.Table("outbox").Where("note IS NOT NULL").Pluck("note", &notes).Error)
	require.Equal(t, []string{"the app's own"}, notes)
}

// execScript runs the statements of a migration.
func execScript(t *testing.T, db *gorm.DB, script string) {
	t.Helper()
	for _, statement := range strings.Split(script, ";\n") {
		if statement = strings.TrimSpace(statement); statement != "" {
			require.NoError(t, db.Exec(statement).Error)
		}
	}
}

// laterColumns are columns that an existing table may lack.
var laterColumns = regexp.MustCompile(`\n  \S(last_error_text|history)\S .*`)

// checkMigrateUpgrades verifies that a migration adds the missing columns to an existing table, and
// that its messages are delivered.
func checkMigrateUpgrades(t *testing.T, db *gorm.DB) {
	script, err := outbox.MigrationSQL(db.Dialector.Name(), outbox.Plugin{})
	require.NoError(t, err)
	require.Len(t, laterColumns.FindAllString(script, -1), 2)
	execScript(t, db, laterColumns.ReplaceAllString(script, ""))
	install(t, db, outbox.Plugin{SkipMigrate: true})
	all := ids(enqueue(t, db, mail("one"), mail("two")))
	change(t, db, leased(1, "created_at"), all[1])
	require.NoError(t, outbox.Migrate(db))
	cfg := configure(outboxtest.NewRecorder(outboxtest.Fail(errTest), outboxtest.Fail(errTest)))
	requireSummary(t, outbox.Summary{Claimed: 2, Retried: 2}, once(t, db, cfg))
	require.Len(t, record(t, db, all[0]).History, 1)
	require.Len(t, record(t, db, all[1]).History, 2)
}

func checkTwoOutboxes(t *testing.T, db *gorm.DB) {
	first := outbox.Plugin{}
	second := outbox.Plugin{
		Table: "Avisos_2", Tenant: outbox.TenantColumn{Name: "club_id", Type: "bigint"}, MaxAttempts: 3,
	}
	install(t, db, first, second)
	requireSchema(t, db, "outbox")
	requireSchema(t, db, "Avisos_2")

	m := keyed("k", "first")
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		r1 := enqueueIn(t, tx, m)
		m.TenantID, m.Type = "42", "second"
		r2, err := second.Enqueue(tx, m)
		require.NoError(t, err)
		require.True(t, r1.New && r2.New, "each outbox has its own keys")
		require.NotEqual(t, r1.MessageID, r2.MessageID)
		return nil
	}))
	require.Equal(t, outbox.DefaultMaxAttempts, outboxtest.RequireEnqueued(t, db, outboxtest.Match{}).MaxAttempts)
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Plugin: first, Type: "first"})
	require.Equal(
		t, 3,
		outboxtest.RequireEnqueued(t, db, outboxtest.Match{Plugin: second, Type: "second", TenantID: "42"}).MaxAttempts,
	)

	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	require.Equal(t, outbox.StatusPending, outboxtest.RequireEnqueued(t, db, outboxtest.Match{Plugin: second}).Status)
	p, err := second.NewProcessor(db, configure(rec))
	require.NoError(t, err)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, p.ProcessOnce(context.Background()))
	require.Equal(t, []string{"first", "second"}, kinds(rec.Deliveries()))
	require.Equal(t, "42", rec.Deliveries()[1].TenantID)
}

func checkOnlyOutbox(t *testing.T, db *gorm.DB) {
	only := outbox.Plugin{Table: "avisos"}
	install(t, db, only)
	enqueue(t, db, mail("one"))
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Plugin: only})
	require.Equal(t, 1, once(t, db, configure(outboxtest.NewRecorder())).Sent)
	require.False(t, hasTable(db, outbox.DefaultTable))

	require.NoError(t, db.Use(outbox.Plugin{Table: "otros"}))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, mail("two"))
		require.ErrorIs(t, err, outbox.ErrNotInstalled, "the outbox is ambiguous")
		return nil
	}))
}
