package declared

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// crate is a row of the table crates, with a key of any type.
type crate[K any] struct {
	ID   K `gorm:"primaryKey;autoIncrement:false"`
	Lot  int
	Mark int
}

// stackedCrate is a row of the same table with a key of two columns.
type stackedCrate struct {
	Stack int    `gorm:"primaryKey;autoIncrement:false"`
	ID    string `gorm:"primaryKey"`
	Lot   int
	Mark  int
}

// declarations is the key of a counter in a context. Thousands of messages would take too long.
type declarations struct{}

func counted(ctx context.Context) ([]outbox.Message, error) {
	*ctx.Value(declarations{}).(*int)++
	return nil, nil
}

func (*crate[K]) OutboxMessages(ctx context.Context, _ outbox.Change) ([]outbox.Message, error) {
	return counted(ctx)
}

func (*stackedCrate) OutboxMessages(ctx context.Context, _ outbox.Change) ([]outbox.Message, error) {
	return counted(ctx)
}

// crateKey is a kind of key of the table crates.
type crateKey struct {
	model   func() any
	columns string
	id      string // computes the key of the row n
	upTo    string // selects the rows up to an id, as a range of the table's primary key
}

const paddedID = "LPAD(n, 9, '0')"

var crateKeys = map[string]crateKey{
	"integer": {newOf[crate[int64]], "id bigint PRIMARY KEY", "n", "id <= ?"},
	"text":    {newOf[crate[string]], "id varchar(36) PRIMARY KEY", "CONCAT('é', " + paddedID + ")", "id <= ?"},
	"bytes":   {newOf[crate[[]byte]], "id binary(16) PRIMARY KEY", "UNHEX(LPAD(n, 32, '0'))", "id <= ?"},
	"time": {
		newOf[crate[time.Time]], "id datetime(3) PRIMARY KEY", "'2030-01-01' + INTERVAL n SECOND", "id <= ?",
	},
	"two columns": {
		newOf[stackedCrate], "stack int DEFAULT 1, id varchar(9), PRIMARY KEY (stack, id)", paddedID,
		"stack = 1 AND id <= ?",
	},
	"two columns in another order": {
		newOf[stackedCrate], "stack int DEFAULT 1, id varchar(9), PRIMARY KEY (id, stack)", paddedID, "id <= ?",
	},
	"another primary key": {
		newOf[crate[int64]], "serial bigint AUTO_INCREMENT PRIMARY KEY, id bigint, UNIQUE KEY by_id (id)", "n",
		"serial <= ?",
	},
}

func newOf[T any]() any { return new(T) }

// fillCrates creates the table. The first tenth of its rows are lot 1, and the others lot 2.
func fillCrates(t *testing.T, db *gorm.DB, table, columns, id string, rows int) {
	t.Helper()
	rig.Exec(t, db, "CREATE TABLE "+table+" (lot int, mark int DEFAULT 0, "+columns+", KEY (lot))")
	const digit = "(SELECT 0 d UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION " +
		"SELECT 5 UNION SELECT 6 UNION SELECT 7 UNION SELECT 8 UNION SELECT 9)"
	rig.Exec(t, db, fmt.Sprintf("INSERT INTO %s (id, lot) SELECT %s, IF(n <= %d, 1, 2) FROM "+
		"(SELECT 1 + a.d + 10*b.d + 100*c.d + 1000*e.d + 10000*f.d n FROM %[5]s a, %[5]s b, %[5]s c, %[5]s e, %[5]s f) s "+
		"WHERE n <= %[4]d ORDER BY n", table, id, rows/10, rows, digit))
	rig.Exec(t, db, "ANALYZE TABLE "+table)
}

// locksOf runs a write that is rolled back. It returns how many rows were left unlocked, and how
// many the model was asked for messages.
func locksOf(t *testing.T, db *gorm.DB, table string, write func(tx *gorm.DB) *gorm.DB) (free, declared int) {
	t.Helper()
	tx := rig.Begin(t, db.WithContext(context.WithValue(t.Context(), declarations{}, &declared)))
	require.NoError(t, write(tx.Table(table)).Error)
	free = rig.Scalar[int](t, db, "SELECT COUNT(mark) FROM "+table+" FOR UPDATE SKIP LOCKED")
	require.NoError(t, tx.Rollback().Error)
	return free, declared
}

// requireSameLocks compares the locks of an update and a delete of n rows with those of plain GORM.
func requireSameLocks(t *testing.T, db *gorm.DB, table string, model func() any, n int, where clause.Expr) {
	t.Helper()
	for name, write := range map[string]func(tx *gorm.DB) *gorm.DB{
		"update": func(tx *gorm.DB) *gorm.DB { return tx.Model(model()).Where(where).Update("mark", 1) },
		"delete": func(tx *gorm.DB) *gorm.DB { return tx.Where(where).Delete(model()) },
	} {
		want, _ := locksOf(t, db.Session(&gorm.Session{SkipHooks: true}), table, write)
		assert.NotZero(t, want, "%s of %s: plain GORM locks the whole table too", name, where.SQL)
		free, declared := locksOf(t, db, table, write)
		assert.Equal(t, n, declared, "%s of %s: rows with messages", name, where.SQL)
		assert.GreaterOrEqual(t, free, want, "%s of %s: unlocked rows", name, where.SQL)
	}
}

// eachMySQL runs a test on MySQL and on MariaDB.
func eachMySQL(t *testing.T, test func(t *testing.T, db *gorm.DB)) {
	for name, dialector := range map[string]func(testing.TB) gorm.Dialector{
		"mysql": rig.MySQL, "mariadb": rig.MariaDB,
	} {
		t.Run(name, func(t *testing.T) {
			db := rig.OpenGorm(t, dialector(t), gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{}))
			test(t, db)
		})
	}
}

func TestAWriteLocksNoMoreRowsThanPlainGORM(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db *gorm.DB) {
		tables := 0
		run := func(kind string, rows int) {
			tables++
			table, key := fmt.Sprint("crates", tables), crateKeys[kind]
			t.Run(fmt.Sprint(kind, " ", rows), func(t *testing.T) {
				fillCrates(t, db, table, key.columns, key.id, rows)
				n := rows * 3 / 10
				var last any
				require.NoError(t, db.Table(table).Select("id").Order("id").Offset(n-1).Limit(1).Row().Scan(&last))
				requireSameLocks(t, db, table, key.model, n, gorm.Expr(key.upTo, last))
				requireSameLocks(t, db, table, key.model, rows/10, gorm.Expr("lot = 1"))
			})
		}
		for kind := range crateKeys {
			run(kind, 4000) // a list of keys has two parts, and the first is a fifth of the table
		}
		run("integer", 30000)
	})
}

func TestRowsAreFoundWithoutTheIndexOfTheirKey(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db *gorm.DB) {
		key := crateKeys["another primary key"]
		fillCrates(t, db, "crates", key.columns, key.id, 30)
		rig.Exec(t, db, "CREATE VIEW shown AS SELECT * FROM crates")
		update := func(table string) {
			t.Helper()
			_, declared := locksOf(t, db, table, func(tx *gorm.DB) *gorm.DB {
				return tx.Model(key.model()).Where("lot = 1").Update("mark", 1)
			})
			require.Equal(t, 3, declared)
		}
		update("shown")
		update("crates")
		rig.Exec(t, db, "ALTER TABLE crates DROP INDEX by_id")
		update("crates")
	})
}

// MySQL 8.0.20 would read the range through the index on lot, and lock a further row for each lot.
func TestACheckedWriteLocksNoMoreRowsThanPlainGORM(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db *gorm.DB) {
		key := crateKeys["integer"]
		fillCrates(t, db, "crates", key.columns, key.id, 30000)
		requireSameLocks(t, db, "crates", key.model, 9000, gorm.Expr("id <= ? AND 1 = (SELECT 1)", 9000))
	})
}
