package upgrade

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// defaultLog has what the default logger has received. TestMain installs it.
var defaultLog lines

type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(line))
	return len(line), nil
}

// waitsFor returns how often a migration has logged that it waits, with this text.
func (l *lines) waitsFor(text string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.all {
		if strings.Contains(line, "outbox: migration is waiting") && strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// awaitNotices waits for n notices about a session. The third comes after more than a minute.
func awaitNotices(t *testing.T, session string, n int) {
	for i := range n {
		rig.Await(t, "a notice about "+session, func() bool { return defaultLog.waitsFor(session) > i })
	}
}

// largeWithoutIndex returns an outbox that is too large for an ordinary build of its missing index.
func largeWithoutIndex(t *testing.T) database {
	d := emptyDatabase(t, "postgres")
	require.NoError(t, d.Use(outbox.Plugin{}))
	later := make([]outbox.Message, 10_001)
	for i := range later {
		later[i] = outbox.Message{Topic: "later", OrderingKey: "order:1", Delay: time.Hour}
	}
	rig.Enqueue(t, d.DB, later...)
	rig.Exec(t, d.DB, "DROP INDEX outbox_ordered; CREATE TABLE orders (id int)")
	return d
}

// open opens another pool with at most this many connections. Zero means no limit.
func (d database) open(t *testing.T, connections int) *gorm.DB {
	db := rig.OpenGorm(t, postgres.Open(d.dsn), gorm.Config{})
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(connections)
	return db
}

// inBackground returns the result of a call that runs meanwhile.
func inBackground(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	return result
}

func start(t *testing.T, db *gorm.DB) <-chan error {
	return inBackground(func() error { return db.WithContext(t.Context()).Use(outbox.Plugin{}) })
}

// sessionOf returns how a migration begins the name of a connection's session.
func sessionOf(t *testing.T, db *gorm.DB) string {
	return fmt.Sprintf("session %d (", rig.Scalar[int](t, db, "SELECT pg_backend_pid()"))
}

// report begins a transaction that keeps its snapshot, and has read a table.
func (d database) report(t *testing.T, table string) (tx *gorm.DB, session string) {
	tx = rig.Begin(t, d.DB, &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	rig.Exec(t, tx, "SET LOCAL application_name = 'nightly report'")
	session = sessionOf(t, tx)
	rig.Exec(t, tx, "SELECT count(*), 'confidential' FROM "+table)
	return tx, session
}

// stall begins a transaction that holds up a build after its start, because it has written to the
// outbox but has no snapshot.
func (d database) stall(t *testing.T) *gorm.DB {
	writer := rig.Begin(t, d.DB)
	rig.Exec(t, writer, "LOCK TABLE outbox IN ROW EXCLUSIVE MODE")
	return writer
}

// awaitStalledBuild waits until a build, or the drop before it, waits for a lock. Replicas also wait
// for each other's migrations, so not every wait is that one.
func (d database) awaitStalledBuild(t *testing.T) {
	rig.Await(t, "a build waits", func() bool {
		return d.sessions(t, "wait_event_type = 'Lock' AND query LIKE '% INDEX CONCURRENTLY%'") > 0
	})
}

// requireGivesUp waits for the error of a start, which must name the session and the remedy.
func requireGivesUp(t *testing.T, started <-chan error, session string) (err error) {
	select {
	case err = <-started:
	case <-time.After(time.Minute + 2*rig.Patience):
		require.FailNow(t, "the start hangs")
	}
	require.ErrorContains(t, err, session)
	require.ErrorContains(t, err, `run "outbox migrate" before the deploy`)
	require.NotContains(t, err.Error(), "confidential")
	return err
}

func (d database) requireNoIndex(t *testing.T) {
	require.False(t, rig.Scalar[bool](t, d.DB, "SELECT to_regclass('outbox_ordered') IS NOT NULL"))
}

// Each case mostly waits for a minute, so they all run at once.
func TestAStartWaitsForOtherSessionsForAMinute(t *testing.T) {
	t.Parallel()
	rig.Long(t, "a minute of waiting")
	rig.Needs(t, "postgres")
	require.NoError(t, buildTools())
	var cases sync.WaitGroup
	for name, test := range map[string]func(*testing.T){
		"a report":                          behindAReport,
		"a backup that keeps a column out":  behindABackup,
		"a lock on the whole table":         behindAnExclusiveLock,
		"a migration that is not committed": behindAnOpenMigration,
		"a lock of its own transaction":     underATransactionLock,
		"the next replica":                  func(t *testing.T) { takingTurns(t, 0) },
		"the next replica, one connection":  func(t *testing.T) { takingTurns(t, 1) },
		"but Migrate goes on":               migrateWaitsLonger,
		"but not for another's work":        anotherBuildWorks,
		"nor for its own":                   ownBuildWorks,
	} {
		cases.Go(func() { t.Run(name, test) })
	}
	cases.Wait()
}

func behindAReport(t *testing.T) {
	d := largeWithoutIndex(t)
	report, session := d.report(t, "orders")
	started := start(t, d.open(t, 1))
	awaitNotices(t, session, 1)
	d.requireNoIndex(t)
	err := requireGivesUp(t, started, session)
	require.ErrorContains(t, err, `(application "nightly report", transaction open for 1m`)
	require.Zero(t, defaultLog.waitsFor("confidential"))
	d.requireNoIndex(t)

	require.NoError(t, report.Commit().Error)
	require.NoError(t, rig.Wait(t, "the next start", d.deploy(t)))
	d.requireBuilt(t)
}

func behindABackup(t *testing.T) {
	d := largeWithoutIndex(t)
	rig.Exec(t, d.DB, "ALTER TABLE outbox DROP COLUMN due_before_hold")
	backup, session := d.report(t, "outbox")
	stopOrders := placeOrders(t, d.DB)
	started := start(t, d.open(t, 0))
	awaitNotices(t, session, 1)
	err := requireGivesUp(t, started, session)
	require.Equal(t, 1, strings.Count(err.Error(), "session "), "no short transaction is blamed")
	require.NoError(t, backup.Commit().Error)
	require.NoError(t, rig.Wait(t, "the next start, beside short transactions", d.deploy(t)))
	require.NotEmpty(t, stopOrders())
	d.requireBuilt(t)
}

func behindAnExclusiveLock(t *testing.T) {
	d := largeWithoutIndex(t)
	operator := rig.Begin(t, d.DB)
	session := sessionOf(t, operator)
	rig.Exec(t, operator, "LOCK TABLE outbox")
	_ = requireGivesUp(t, start(t, d.open(t, 0)), session)
}

func behindAnOpenMigration(t *testing.T) {
	d := emptyDatabase(t, "postgres")
	other := rig.Begin(t, d.DB)
	session := sessionOf(t, other)
	require.NoError(t, outbox.Plugin{}.Migrate(other))
	_ = requireGivesUp(t, start(t, d.open(t, 0)), session)
}

func underATransactionLock(t *testing.T) {
	d := largeWithoutIndex(t)
	db := d.open(t, 0)
	lock := rig.Begin(t, db)
	session := sessionOf(t, lock)
	rig.Exec(t, lock, "SELECT pg_advisory_xact_lock(?)", 42)
	_ = requireGivesUp(t, start(t, db), session)
	d.requireNoIndex(t)

	require.NoError(t, lock.Commit().Error)
	d.outbox(t, 0, "migrate")
	db = d.open(t, 0)
	rig.Exec(t, rig.Begin(t, db), "SELECT pg_advisory_xact_lock(?)", 42)
	require.NoError(t, rig.Wait(t, "the start after the remedy", start(t, db)))
}

// takingTurns starts two replicas that migrate under a lock of their own. The second arrives when
// the first is already building, so only watching the build can find it.
func takingTurns(t *testing.T, connections int) {
	d := largeWithoutIndex(t)
	replica := func() (session string, started <-chan error) {
		db, lock := d.open(t, connections), d.open(t, 1).WithContext(t.Context())
		return sessionOf(t, lock), inBackground(func() error {
			if err := lock.Exec("SELECT pg_advisory_lock(42)").Error; err != nil {
				return err
			}
			defer lock.Exec("SELECT pg_advisory_unlock(42)")
			return db.WithContext(t.Context()).Use(outbox.Plugin{})
		})
	}
	writer := d.stall(t)
	_, first := replica()
	d.awaitStalledBuild(t)
	session, second := replica()
	rig.Await(t, "the second replica waits for its turn", func() bool {
		return d.sessions(t, "wait_event = 'advisory'") == 1
	})
	require.NoError(t, writer.Commit().Error)
	_ = requireGivesUp(t, first, session)
	require.NoError(t, rig.Wait(t, "the second replica, for which nobody waits", second))
	d.requireBuilt(t)
}

// sessions counts the other sessions of the database that meet a condition.
func (d database) sessions(t *testing.T, condition string) int {
	return rig.Scalar[int](t, d.DB, `SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND pid <> pg_backend_pid() AND `+condition)
}

func migrateWaitsLonger(t *testing.T) {
	d := largeWithoutIndex(t)
	report, session := d.report(t, "orders")
	migrated := inBackground(func() error { return outbox.Migrate(d.WithContext(t.Context())) })
	awaitNotices(t, session, 3)
	require.NoError(t, report.Commit().Error)
	require.NoError(t, rig.Wait(t, "the migration", migrated))
	d.requireBuilt(t)
}

// slowWork creates a function that takes until finish is called, without waiting for a lock.
func (d database) slowWork(t *testing.T) (finish func()) {
	rig.Exec(t, d.DB, `CREATE SEQUENCE finished;
		CREATE FUNCTION work(bigint) RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
			WHILE pg_sequence_last_value('public.finished') IS NULL LOOP PERFORM pg_sleep(0.1); END LOOP;
			RETURN $1;
		END$$`)
	finish = sync.OnceFunc(func() { rig.Exec(t, d.DB, "SELECT nextval('finished')") })
	t.Cleanup(finish)
	return finish
}

func anotherBuildWorks(t *testing.T) {
	d := largeWithoutIndex(t)
	finish, operator := d.slowWork(t), d.open(t, 1)
	session := sessionOf(t, operator)
	built := inBackground(func() error {
		return operator.Exec("CREATE INDEX CONCURRENTLY slow ON outbox (work(id))").Error
	})
	rig.Await(t, "the build works", func() bool { return d.sessions(t, "wait_event = 'PgSleep'") == 1 })
	started := start(t, d.open(t, 0))
	awaitNotices(t, session, 3)
	finish()
	require.NoError(t, <-built)
	require.NoError(t, rig.Wait(t, "the start", started))
	d.requireBuilt(t)
}

// An event trigger makes the statement of the build last, with its lock.
func ownBuildWorks(t *testing.T) {
	d := largeWithoutIndex(t)
	finish := d.slowWork(t)
	rig.Exec(t, d.DB, `CREATE FUNCTION slow() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN
			LOCK TABLE outbox IN SHARE UPDATE EXCLUSIVE MODE; PERFORM work(1);
		END$$;
		CREATE EVENT TRIGGER slow ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION slow()`)
	started := start(t, d.open(t, 0))
	for _, age := range []string{"0s", "22s", "44s", "66s"} {
		rig.Await(t, "the build has worked for "+age, func() bool {
			return d.sessions(t, "wait_event = 'PgSleep' AND query_start < now() - interval '"+age+"'") == 1
		})
	}
	finish()
	require.NoError(t, rig.Wait(t, "the start", started))
	d.requireBuilt(t)
}

// A build that is cancelled while it waits for a snapshot has an index that every Enqueue updates.
func TestAStartThatEndsDropsItsInvalidIndex(t *testing.T) {
	t.Parallel()
	d := largeWithoutIndex(t)
	writer := d.stall(t)
	ctx, cancel := context.WithCancel(t.Context())
	db := d.open(t, 0)
	started := inBackground(func() error { return db.WithContext(ctx).Use(outbox.Plugin{}) })
	d.awaitStalledBuild(t)
	_, session := d.report(t, "orders")
	require.NoError(t, writer.Commit().Error)
	awaitNotices(t, session, 1)
	require.True(t, rig.Scalar[bool](t, d.DB, "SELECT indisready FROM pg_index WHERE NOT indisvalid"))
	cancel()
	require.ErrorIs(t, rig.Wait(t, "the start", started), context.Canceled)
	d.requireNoIndex(t)
}

func TestALongWaitOnMySQLIsLogged(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			d, p := emptyDatabase(t, engine), outbox.Plugin{Table: "waits_on_" + engine}
			require.NoError(t, p.Migrate(d.DB))
			rig.Exec(t, d.DB, "ALTER TABLE "+p.Table+" DROP COLUMN due_before_hold")
			backup := rig.Begin(t, d.DB)
			rig.Exec(t, backup, "SELECT count(*) FROM "+p.Table)
			db := rig.OpenGorm(t, mysql.Open(d.dsn), gorm.Config{})
			started := inBackground(func() error { return db.Use(p) })
			awaitNotices(t, "lock the table "+p.Table, 1)
			require.NoError(t, backup.Commit().Error)
			require.NoError(t, rig.Wait(t, "the start", started))
		})
	}
}
