package mysql

import (
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// open opens a database by a DSN with other options.
func open(t *testing.T, dsn string, change func(*driver.Config)) *gorm.DB {
	t.Helper()
	config, err := driver.ParseDSN(dsn)
	require.NoError(t, err)
	if change != nil {
		change(config)
	}
	return rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
}

func param(name, value string) func(*driver.Config) {
	return func(c *driver.Config) { c.Params = map[string]string{name: value} }
}

func TestTimesAreRightWhateverTheDSN(t *testing.T) { onBoth(t, timesAreRightWhateverTheDSN) }

func timesAreRightWhateverTheDSN(t *testing.T, database newDatabase) {
	madrid, err := time.LoadLocation("Europe/Madrid")
	require.NoError(t, err)
	isolation := "transaction_isolation"
	if isMariaDB(t, open(t, database(t), nil)) {
		isolation = "tx_isolation"
	}
	for name, change := range map[string]func(*driver.Config){
		"as it comes":       nil,
		"no parseTime":      func(c *driver.Config) { c.ParseTime = false },
		"loc":               func(c *driver.Config) { c.Loc = madrid },
		"time_zone":         param("time_zone", "'-11:00'"),
		"interpolateParams": func(c *driver.Config) { c.InterpolateParams, c.Loc = true, madrid },
		"clientFoundRows":   func(c *driver.Config) { c.ClientFoundRows = true },
		"charset": func(c *driver.Config) {
			require.NoError(t, c.Apply(driver.Charset("utf8mb4,utf8", "")))
		},
		"collation": func(c *driver.Config) { c.Collation = "utf8mb4_bin" },
		"sql_mode":  param("sql_mode", "'ANSI,NO_BACKSLASH_ESCAPES'"),
		"isolation": param(isolation, "'SERIALIZABLE'"),
	} {
		t.Run(name, func(t *testing.T) {
			dsn := database(t)
			db := open(t, dsn, change)
			require.NoError(t, db.Use(outbox.Plugin{}))
			rig.WholeLife(t, db, outbox.Plugin{})

			scheduled := time.Now().Add(5 * time.Hour).Truncate(time.Microsecond)
			m := rig.Mail("later")
			m.ScheduledFor = scheduled
			id := rig.Enqueue(t, db, m)[0].ID
			plain := open(t, dsn, nil)
			require.NoError(t, plain.Use(outbox.Plugin{SkipMigrate: true}))
			for _, reader := range []*gorm.DB{db, plain} {
				r, err := outbox.Get(reader, id, outbox.GetOptions{})
				require.NoError(t, err)
				require.True(t, scheduled.Equal(r.DueAt), "due at %v and not %v", r.DueAt, scheduled)
				require.WithinDuration(t, time.Now(), r.CreatedAt, 10*time.Minute)
				require.Nil(t, r.SentAt)
			}
			rig.Exec(t, db, "DELETE FROM outbox WHERE id = ?", id)
			rig.AfterLife(t, db, outbox.Plugin{})
		})
	}
}

func TestADSNThatCannotWorkIsRefused(t *testing.T) { onBoth(t, aDSNThatCannotWorkIsRefused) }

func aDSNThatCannotWorkIsRefused(t *testing.T, database newDatabase) {
	unsuitable := map[string]func(*driver.Config){
		"set charset=utf8mb4 in the DSN": param("charset", "utf8"),
		"remove autocommit from the DSN": param("autocommit", "0"),
		"sql_safe_updates is on":         param("sql_safe_updates", "1"),
	}
	if isMariaDB(t, open(t, database(t), nil)) { // MySQL has no such modes
		unsuitable["sql_mode has SIMULTANEOUS"] = param("sql_mode", "'ANSI,SIMULTANEOUS_ASSIGNMENT'")
		unsuitable["sql_mode has EMPTY_STRING"] = param("sql_mode", "'EMPTY_STRING_IS_NULL'")
	}
	for want, change := range unsuitable {
		err := open(t, database(t), change).Use(outbox.Plugin{SkipMigrate: true})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, want)
	}
}

func TestAPauseHoldsOnlyItsTenantWhateverTheCollation(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		for _, collation := range []string{"utf8mb4_unicode_ci", "utf8mb4_bin"} {
			db := open(t, database(t), func(c *driver.Config) { c.Collation = collation })
			require.NoError(t, db.Use(outbox.Plugin{}))
			paused, other := rig.Mail("paused"), rig.Mail("other")
			paused.TenantID, other.TenantID = "acme", "ACME"
			rig.Enqueue(t, db, paused, other)
			lane := outbox.Lane{Topic: paused.Topic, TenantID: "acme"}
			require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
			stats, err := outbox.Stats(db)
			require.NoError(t, err)
			require.EqualValues(t, 1, stats[0].Due, collation)
			box := &rig.Mailbox{}
			rig.Drain(t, db, box)
			require.Equal(t, []string{"other"}, box.Types(), collation)
		}
	})
}

// The server resolves an alias in a DELETE of several tables in the default database.
func TestPurgeOfAQualifiedTableNeedsNoDefaultDatabase(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		var table string
		db := open(t, database(t), func(c *driver.Config) { table, c.DBName = c.DBName+".outbox", "" })
		require.NoError(t, db.Use(outbox.Plugin{Table: table}))
		rig.Enqueue(t, db, rig.Mail("x"), rig.Mail("x"))
		require.Equal(t, 2, rig.Drain(t, db, &rig.Mailbox{}).Sent)
		purged, err := outbox.Purge(db, outbox.PurgeOptions{Before: time.Now().Add(time.Hour), Filter: outbox.Filter{All: true}})
		require.NoError(t, err)
		require.EqualValues(t, 2, purged)
	})
}
