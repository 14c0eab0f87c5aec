package upgrade

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// behindPooler returns the database as an application with timeouts sees it: directly, and through
// PgBouncer with twelve sessions.
func behindPooler(t *testing.T, d database, statement, lock string) (direct, pooled database) {
	rig.Long(t, "PgBouncer")
	direct, _ = restrict(t, d)
	role := rig.Scalar[string](t, direct.DB, "SELECT current_user")
	rig.Exec(t, d.DB, "ALTER TABLE outbox OWNER TO "+role+"; GRANT CREATE ON SCHEMA public TO "+role)
	t.Cleanup(func() { rig.Exec(t, d.DB, "REASSIGN OWNED BY "+role+" TO CURRENT_USER") })
	rig.Exec(t, d.DB, "ALTER ROLE "+role+" SET statement_timeout = '"+statement+"'")
	rig.Exec(t, d.DB, "ALTER ROLE "+role+" SET lock_timeout = '"+lock+"'")
	pooled.dsn = rig.Cluster(t).StartPooler(t, direct.dsn, 12)
	pooled.DB = pooled.open(t, 0)
	pooled.requireTimeouts(t, statement, lock) // this also opens the sessions
	return direct, pooled
}

// requireTimeouts reads the timeouts of all twelve sessions of the pooler.
func (d database) requireTimeouts(t *testing.T, statement, lock string) {
	for range 12 {
		tx := rig.Begin(t, d.DB)
		defer tx.Rollback()
		require.Equal(t, statement, rig.Scalar[string](t, tx, "SHOW statement_timeout"))
		require.Equal(t, lock, rig.Scalar[string](t, tx, "SHOW lock_timeout"))
	}
}

func TestABuildBehindAPoolerLeavesTheTimeoutsAlone(t *testing.T) {
	t.Parallel()
	for _, connections := range []int{0, 1} {
		d := largeWithoutIndex(t)
		_, pooled := behindPooler(t, d, "30s", "20s")
		require.NoError(t, rig.Wait(t, "the start", start(t, pooled.open(t, connections))))
		require.NoError(t, d.newProcessor())
		pooled.requireTimeouts(t, "30s", "20s")
	}
}

func TestABuildThatTimesOutBehindAPoolerNamesTheRemedy(t *testing.T) {
	t.Parallel()
	for name, timeouts := range map[string][2]string{"statement": {"3s", "0"}, "lock": {"0", "200ms"}} {
		t.Run(name, func(t *testing.T) {
			d := largeWithoutIndex(t)
			direct, pooled := behindPooler(t, d, timeouts[0], timeouts[1])
			writer := d.stall(t)
			err := rig.Wait(t, "the start", start(t, pooled.open(t, 0)))
			require.ErrorContains(t, err, `run "outbox migrate" on a direct connection`)
			// A direct connection to Neon announces a random process ID, and so looks like this one.
			require.ErrorContains(t, err, "a role or DSN that sets statement_timeout and lock_timeout to 0")
			pooled.requireTimeouts(t, timeouts[0], timeouts[1])

			go func() { // the remedy has to outlast the timeouts
				defer writer.Commit()
				const outlasts = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()
					AND wait_event_type = 'Lock' AND query_start < now() - interval '4s'`
				for n := 0; n == 0 && t.Context().Err() == nil; rig.Pass(rig.Tick) {
					d.Raw(outlasts).Scan(&n)
				}
			}()
			direct.outbox(t, 0, "migrate")
			require.NoError(t, rig.Wait(t, "the next start", start(t, pooled.open(t, 0))))
			require.NoError(t, d.newProcessor())
			pooled.requireTimeouts(t, timeouts[0], timeouts[1])
		})
	}
}

func TestFairGetsItsIndexOnALargeTable(t *testing.T) {
	t.Parallel()
	d := largeWithoutIndex(t)
	require.NoError(t, outbox.Migrate(d.DB))
	writer := d.stall(t)
	fair := database{d.open(t, 0), d.dsn}
	started := inBackground(func() error { return fair.Use(outbox.Plugin{Fair: true}) })
	d.awaitStalledBuild(t)
	rig.Enqueue(t, d.DB, rig.Mail("beside the build"))
	require.Equal(t, 1, d.sessions(t, "query LIKE 'CREATE INDEX CONCURRENTLY%outbox_fair%'"))
	require.NoError(t, writer.Commit().Error)
	require.NoError(t, rig.Wait(t, "the start", started))
	fair.requireBuilt(t)
}

// A replica keeps one connection while it holds an advisory lock.
func TestTheIndexIsBuiltOnTheOnlyConnection(t *testing.T) {
	t.Parallel()
	d := largeWithoutIndex(t)
	db := d.open(t, 1).WithContext(t.Context())
	require.NoError(t, rig.Wait(t, "the start", inBackground(func() error {
		return db.Connection(func(conn *gorm.DB) error { return conn.Use(outbox.Plugin{}) })
	})))
	d.requireBuilt(t)
	require.Equal(t, "0", rig.Scalar[string](t, db, "SHOW lock_timeout"))
}

func TestATakenNameDoesNotHoldUpTheStart(t *testing.T) {
	t.Parallel()
	d := largeWithoutIndex(t)
	rig.Exec(t, d.DB, "CREATE INDEX outbox_ordered ON orders (id)")
	require.NoError(t, rig.Wait(t, "the start", d.deploy(t)))
	require.ErrorContains(t, d.newProcessor(), "DROP INDEX outbox_ordered")
}

func TestAnUpgradeWhoseFirstBuilderIsKilled(t *testing.T) {
	t.Parallel()
	rig.Long(t, "150,000 records")
	require.NoError(t, buildTools())
	for _, name := range withoutOrderedIndex {
		t.Run(name, func(t *testing.T) {
			d := load(t, name)
			growTo(t, d, 150_000)
			records := rig.Count(t, d.DB, "outbox")
			for tries := 0; !d.killBuilder(t); tries++ {
				require.Less(t, tries, 5, "every build has finished before it was seen")
				require.NoError(t, d.Migrator().DropIndex("outbox", "outbox_ordered"))
			}
			require.NoError(t, d.Use(outbox.Plugin{}))
			require.NoError(t, d.newProcessor())
			steps, err := outbox.MigrationPlan(d.DB)
			require.NoError(t, err)
			require.Empty(t, steps, "every index exists, and is valid")
			require.Equal(t, records, rig.Count(t, d.DB, "outbox"))
		})
	}
}

// killBuilder kills outbox migrate and its session during a build. It returns false if the command
// has finished first.
func (d database) killBuilder(t *testing.T) (killed bool) {
	dsn, interrupt := d.dsn, d.interrupter(t)
	if d.Name() == "sqlite" {
		dsn = "sqlite:" + dsn
	}
	builder := exec.CommandContext(t.Context(), filepath.Join(bin, "outbox"), "migrate", "--dsn", dsn)
	builder.Env = []string{}
	require.NoError(t, builder.Start())
	ended := inBackground(builder.Wait)
	rig.Await(t, "the build", func() bool {
		killed = interrupt(func() { _ = builder.Process.Kill() })
		return killed || len(ended) > 0
	})
	return <-ended != nil && killed
}

// interrupter returns a function that looks for a build. If it finds one, it calls kill and ends
// the build's session, which the server would otherwise let finish.
func (d database) interrupter(t *testing.T) func(kill func()) (found bool) {
	if d.Name() == "sqlite" {
		file, _, _ := strings.Cut(d.dsn, "?")
		impatient := rig.OpenGorm(t, sqlite.Open(file+"?_pragma=busy_timeout(0)"), gorm.Config{})
		return func(kill func()) bool {
			locked := impatient.Exec("DELETE FROM outbox WHERE id = 0").Error != nil
			if locked {
				kill()
			}
			return locked
		}
	}
	find, end := "SELECT pid FROM pg_stat_progress_create_index WHERE datname = current_database()",
		"SELECT pg_terminate_backend(%s)"
	if d.Name() == "mysql" {
		find, end = `SELECT id FROM information_schema.processlist
			WHERE db = database() AND info LIKE 'ALTER%ADD INDEX%'`, "KILL %s"
	}
	return func(kill func()) bool {
		var sessions []string
		require.NoError(t, d.Raw(find).Scan(&sessions).Error)
		for _, session := range sessions {
			kill()
			d.Exec(strings.Replace(end, "%s", session, 1)) // it may have ended by itself
		}
		return len(sessions) > 0
	}
}
