package declared

import (
	"database/sql"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/sharding"
)

// These tests are about the read that finds the row of a write by key where RETURNING cannot.

// stockCharges gives Ada charge 1 with a total of 10, and Bo charge 2 with 20.
func stockCharges(t *testing.T, db *gorm.DB) {
	t.Helper()
	require.NoError(t, db.AutoMigrate(&ledger{}, &charge{}))
	rig.Exec(t, db, "INSERT INTO charges (id, customer, total, paid) "+
		"VALUES (1, 'ada', 10, false), (2, 'bo', 20, false)")
}

func TestARowMayLeaveItsView(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db *gorm.DB) {
		stockCharges(t, db)
		rig.Exec(t, db, "CREATE VIEW unpaid AS SELECT * FROM charges WHERE NOT paid")
		view := db.Table("unpaid").Session(&gorm.Session{})
		require.NoError(t, view.Model(&charge{ID: 1}).Update("total", gorm.Expr("total + 1")).Error)
		require.NoError(t, pay(view.Model(&charge{ID: 1})).Error)
		err := view.Model(&charge{ID: 2}).Update("paid", gorm.Expr("NOT paid")).Error
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, "has left the view")
		require.NoError(t, view.Delete(&charge{ID: 2}).Error)
		require.Equal(t, []string{"update ada 11 false", "update ada 11 true", "delete bo 20 false"}, taken(t, db))
	})
}

func TestATriggerMayMakeTheConditionFalse(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db *gorm.DB) {
		stockCharges(t, db)
		rig.Exec(t, db, "CREATE TRIGGER settle BEFORE UPDATE ON charges FOR EACH ROW SET NEW.total = 0")
		require.NoError(t, pay(db.Model(&charge{ID: 1}).Where("total = 10")).Error)
		require.Equal(t, []string{"update ada 0 true"}, taken(t, db))
	})
}

func TestAWriteByKeyTakesNoSnapshot(t *testing.T) {
	eachShop(t, func(s shop) {
		tx := rig.Begin(s.t, s.db)
		require.NoError(s.t, tx.Model(&item{ID: 1}).Update("mark", 1).Error)
		require.NoError(s.t, tx.Delete(&item{ID: 2}).Error)
		s.exec("INSERT INTO sales VALUES (1,1,'')")
		require.EqualValues(s.t, 1, rig.Count(s.t, tx, "sales"))
	})
}

func TestARowThatComesToMatchIsNotDeletedUnread(t *testing.T) {
	db := rig.OpenGorm(t, rig.MySQL(t), gorm.Config{})
	watched, spy := spied(t, db, gorm.Config{})
	require.NoError(t, watched.Use(outbox.Plugin{}))
	stockCharges(t, db)
	tx := rig.Begin(t, watched, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	spy.watch(func(_ int, next sent) {
		if strings.HasPrefix(next.sql, "DELETE") {
			rig.Exec(t, db, "INSERT INTO charges (id, customer) VALUES (3, 'cy')")
		}
	}, func() {
		deleted := tx.Delete(&charge{ID: 3})
		require.NoError(t, deleted.Error)
		require.Zero(t, deleted.RowsAffected)
	})
	require.EqualValues(t, 3, rig.Count(t, tx, "charges"))
}

// Each shard has a charge 1, and its total selects the shard.
func TestAShardedWriteReadsItsOwnShard(t *testing.T) {
	eachEngine(t, &seat{}, func(t *testing.T, db *gorm.DB) {
		if db.Name() == "sqlite" {
			return // which gorm.io/sharding does not support
		}
		for shard, row := range map[string]string{"0": "'ada', 10", "1": "'bo', 21"} {
			rig.Exec(t, db, "CREATE TABLE charges_"+shard+
				" (id bigint PRIMARY KEY, customer text, total bigint, paid boolean)")
			rig.Exec(t, db, "INSERT INTO charges_"+shard+" VALUES (1, "+row+", false)")
		}
		require.NoError(t, db.Use(sharding.Register(sharding.Config{
			ShardingKey: "total", NumberOfShards: 2, PrimaryKeyGenerator: sharding.PKSnowflake,
		}, "charges")))
		tx := rig.Begin(t, db)
		for _, result := range []*gorm.DB{
			pay(tx.Model(&charge{ID: 1}).Where("total = ?", 10)),
			pay(tx.Model(&charge{ID: 1}).Where("paid = ? AND total = ?", false, 21)),
			tx.Model(&charge{ID: 1}).Where("total = ?", 10).Update("total", 21),
			tx.Where("total = ?", 21).Delete(&charge{ID: 1}),
		} {
			require.NoError(t, result.Error)
		}
		require.Equal(t, []string{
			"update ada 10 true", "update bo 21 true", "update ada 21 true", "delete bo 21 true",
		}, rig.TypesOf(rig.Records(t, tx)))
	})
}

// The suite's MariaDB has no users.
func TestAUserOfMySQLWithRightsOnColumns(t *testing.T) {
	db := rig.OpenGorm(t, rig.MySQL(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	stockCharges(t, db)
	rig.Exec(t, db, "CREATE VIEW unpaid AS SELECT * FROM charges WHERE NOT paid")
	config, err := driver.ParseDSN(db.Dialector.(*mysql.Dialector).DSN)
	require.NoError(t, err)
	config.User, config.Passwd = config.DBName, ""
	user := config.User + "@'127.0.0.1'"
	rig.Exec(t, db, "CREATE USER "+user)
	t.Cleanup(func() { rig.Exec(t, db, "DROP USER "+user) })
	for _, rights := range []string{
		"SELECT (id, customer), UPDATE (paid) ON charges", "SELECT, UPDATE ON unpaid", "ALL ON outbox",
	} {
		rig.Exec(t, db, "GRANT "+rights+" TO "+user)
	}
	clerk := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, clerk.Use(outbox.Plugin{SkipMigrate: true}))
	require.NoError(t, pay(clerk.Model(&charge{ID: 1, Total: 3})).Error)
	require.NoError(t, pay(clerk.Table("unpaid").Model(&charge{ID: 2})).Error)
	require.Equal(t, []string{"update ada 3 true", "update bo 20 true"}, taken(t, db))
}

func TestTheColumnsFollowTheRoleOfATransaction(t *testing.T) {
	r := rig.New(t)
	stockCharges(t, r.DB)
	role := "clerk_" + rig.Scalar[string](t, r.DB, "SELECT current_database()")
	r.Exec("CREATE ROLE " + role)
	t.Cleanup(func() { r.Exec("DROP OWNED BY " + role + "; DROP ROLE " + role) })
	r.Exec("GRANT SELECT (id, customer), UPDATE (paid) ON charges TO " + role)
	r.Exec("GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO " + role)
	r.Exec("GRANT ALL ON outbox TO " + role)
	for _, as := range []string{"NONE", role, "NONE"} {
		require.NoError(t, r.DB.Transaction(func(tx *gorm.DB) error {
			rig.Exec(t, tx, "SET LOCAL ROLE "+as)
			return pay(tx.Model(&charge{ID: 1})).Error
		}))
	}
	require.Equal(t, []string{adaPaid, "update ada 0 true", adaPaid}, taken(t, r.DB))
}
