package declared

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// booking belongs to a client, who has a counter of them.
type booking struct {
	ID       int64
	ClientID int64
	Client   client
}

type client struct {
	ID       int64
	Bookings int
}

func (c *client) OutboxMessages(_ context.Context, ch outbox.Change) ([]outbox.Message, error) {
	return announce(ch, "clients", c.ID)
}

// eachEngine runs the test on each engine with an outbox and the table of a model.
func eachEngine(t *testing.T, model any, test func(t *testing.T, db *gorm.DB)) {
	t.Helper()
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{}))
			require.NoError(t, db.AutoMigrate(model))
			test(t, db)
		})
	}
}

// each runs the function in several goroutines and requires that it never fails.
func each(t *testing.T, goroutines int, do func(n int) error) {
	t.Helper()
	errs := make(chan error, goroutines)
	for n := range goroutines {
		go func() { errs <- do(n) }()
	}
	for range goroutines {
		require.NoError(t, <-errs)
	}
}

// A new row locks the one that it refers to. An UPDATE that keeps the key goes together with that,
// but not with SELECT FOR UPDATE.
func TestUpdatesGoTogetherWithForeignKeys(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	require.NoError(t, db.AutoMigrate(&client{}, &booking{}))
	require.NoError(t, db.Create(&client{ID: 1}).Error)
	var inserted sync.WaitGroup
	inserted.Add(2)
	each(t, 2, func(int) error {
		return db.Transaction(func(tx *gorm.DB) error {
			err := tx.Omit("Client").Create(&booking{ClientID: 1}).Error
			inserted.Done()
			inserted.Wait() // both have locked the client
			if err != nil {
				return err
			}
			more := gorm.Expr("bookings + 1")
			return tx.Model(&client{}).Where("id = ?", 1).Update("bookings", more).Error
		})
	})
	require.Equal(t, []string{"create clients 1", "update clients 1", "update clients 1"},
		rig.TypesOf(rig.Records(t, db)))
}

// A statement also finds rows that another transaction has committed just before it.
func TestRowsThatArriveLateHaveTheirMessages(t *testing.T) {
	eachEngine(t, &seat{}, func(t *testing.T, db *gorm.DB) {
		if db.Name() == "sqlite" {
			return // it has one writer at a time
		}
		require.NoError(t, db.Session(&gorm.Session{SkipHooks: true}).Create(&seat{1, 1, "new"}).Error)
		place := 100
		insert := func(tx *gorm.DB) {
			if tx.Statement.Table == "seats" {
				place++
				rig.Exec(t, db, "INSERT INTO seats VALUES (9, ?, 'new')", place)
			}
		}
		require.NoError(t, db.Callback().Update().Before("gorm:update").Register("late", insert))
		require.NoError(t, db.Callback().Delete().Before("gorm:delete").Register("late", insert))
		for _, write := range []func(*gorm.DB) error{
			func(tx *gorm.DB) error {
				return tx.Model(&seat{}).Where("guest = ?", "new").Update("guest", "old").Error
			},
			func(tx *gorm.DB) error { return tx.Where("place > 0").Delete(&seat{}).Error },
		} {
			committed := &sql.TxOptions{Isolation: sql.LevelReadCommitted}
			require.NoError(t, db.Transaction(write, committed))
		}
		require.Equal(t, []string{
			"update seats 1 1", "update seats 9 101",
			"delete seats 1 1", "delete seats 9 101", "delete seats 9 102",
		}, rig.TypesOf(rig.Records(t, db)))
	})
}

// Several writers of one new row: one creates it, and the others update it. None fails.
func TestOneOfManyWritersCreatesTheRow(t *testing.T) {
	eachEngine(t, &maker{}, func(t *testing.T, db *gorm.DB) {
		on := clause.OnConflict{Columns: columns("id"), DoUpdates: clause.AssignmentColumns([]string{"name"})}
		var want []string
		for id := range int64(20) {
			id++
			want = append(want, fmt.Sprint("create makers ", id))
			each(t, 4, func(n int) error {
				m := maker{id, fmt.Sprint("m", n)}
				if id%2 == 0 {
					return db.Clauses(on).Create(&m).Error
				}
				return db.Save(&m).Error
			})
		}
		created := slices.DeleteFunc(rig.TypesOf(rig.Records(t, db)), func(change string) bool {
			return strings.HasPrefix(change, "update")
		})
		require.Equal(t, want, created)
	})
}

// offer has an index in which the greatest id comes first.
type offer struct {
	ID    int64
	Guest string `gorm:"size:50;index:by_guest,priority:1"`
	Price int    `gorm:"index:by_guest,priority:2"`
}

func (o *offer) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "offers", o.ID)
}

// Without an order, the server takes the first rows of any index.
func TestALimitTakesTheRowOfTheMessage(t *testing.T) {
	eachEngine(t, &offer{}, func(t *testing.T, db *gorm.DB) {
		if db.Name() != "mysql" {
			return // GORM's statements have no LIMIT there
		}
		offers := make([]offer, 5000)
		for i := range offers {
			offers[i] = offer{ID: int64(i + 1), Guest: "taken", Price: 5000 - i}
			if i%50 == 49 {
				offers[i].Guest = ""
			}
		}
		require.NoError(t, db.Session(&gorm.Session{SkipHooks: true}).Create(&offers).Error)
		rig.Exec(t, db, "ANALYZE TABLE offers")
		free := db.Where("guest = ?", "").Limit(1).Session(&gorm.Session{})
		require.NoError(t, free.Model(&offer{}).Update("guest", "ana").Error)
		written := rig.Scalar[int64](t, db, "SELECT id FROM offers WHERE guest = 'ana'")
		require.NoError(t, free.Delete(&offer{}).Error)
		messages := rig.TypesOf(rig.Records(t, db))
		require.Len(t, messages, 2)
		require.Equal(t, fmt.Sprint("update offers ", written), messages[0])
		var deleted int64
		_, err := fmt.Sscanf(messages[1], "delete offers %d", &deleted)
		require.NoError(t, err)
		require.ErrorIs(t, db.First(&offer{}, deleted).Error, gorm.ErrRecordNotFound)
	})
}

// Applications also choose keys of 63 bits. MySQL returns them like generated ones.
func TestLargeAndNegativeKeys(t *testing.T) {
	eachEngine(t, &part{}, func(t *testing.T, db *gorm.DB) {
		for _, name := range []string{"old", "new"} {
			all := []part{{math.MaxInt64 - 1, nil, name}, {-5, nil, name}, {7, nil, name}}
			require.NoError(t, db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&all).Error)
		}
		require.Equal(t, []string{
			"create parts 9223372036854775806", "create parts -5", "create parts 7",
			"update parts 9223372036854775806", "update parts -5", "update parts 7",
		}, rig.TypesOf(rig.Records(t, db)))
	})
}

// The release that still runs keeps its prepared statements.
func TestAColumnIsAddedWhileTheOldReleaseRuns(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	require.NoError(t, db.AutoMigrate(&seat{}))
	require.NoError(t, db.Create(&seat{1, 1, "x"}).Error)
	for i := range 4 {
		if i == 2 {
			rig.Exec(t, db, "ALTER TABLE seats ADD COLUMN note text")
		}
		require.NoError(t, db.Model(&seat{}).Where("place = ?", 1).Update("guest", "y").Error)
	}
	require.NoError(t, db.Where("place = ?", 1).Delete(&seat{}).Error)
	require.Len(t, rig.Records(t, db), 6)
}

// invoice declares no messages for updates, but does not say so in advance.
type invoice struct {
	ID    int64
	Cents int
}

func (*invoice) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return nil, nil
}

// A statement has at most 65,535 parameters, but it may write more rows.
func TestAnUpdateOfVeryManyRows(t *testing.T) {
	if testing.Short() {
		t.Skip("writes 65,536 rows on each engine")
	}
	eachEngine(t, &invoice{}, func(t *testing.T, db *gorm.DB) {
		rig.Exec(t, db, "INSERT INTO invoices (cents) VALUES (1)")
		for range 16 {
			rig.Exec(t, db, "INSERT INTO invoices (cents) SELECT cents FROM invoices")
		}
		updated := db.Model(&invoice{}).Where("cents = ?", 1).Update("cents", 2)
		require.NoError(t, updated.Error)
		require.EqualValues(t, 65_536, updated.RowsAffected)
	})
}

// A trigger moves the rows to another table and tells the server that none was inserted.
func TestARowThatATriggerMovesIsRefused(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	require.NoError(t, db.AutoMigrate(&label{}))
	for _, statement := range []string{
		"CREATE TABLE labels_1 () INHERITS (labels)",
		`CREATE FUNCTION route() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN INSERT INTO labels_1 VALUES (NEW.*); RETURN NULL; END $$`,
		"CREATE TRIGGER route BEFORE INSERT ON labels FOR EACH ROW EXECUTE FUNCTION route()",
	} {
		rig.Exec(t, db, statement)
	}
	require.ErrorIs(t, db.Create(&label{"a", 1}).Error, outbox.ErrInvalid)
	require.ErrorIs(t, db.Save(&label{"b", 1}).Error, outbox.ErrInvalid)
	require.Zero(t, rig.Count(t, db, "labels"))
	require.NoError(t, db.Table("labels_1").Create(&label{"c", 1}).Error, "the way out")
	require.Equal(t, []string{"create labels c"}, rig.TypesOf(rig.Records(t, db)))
}

// A role may have the right to read some columns.
func TestARoleWithRightsOnColumns(t *testing.T) {
	r := rig.New(t)
	require.NoError(t, r.DB.AutoMigrate(&seat{}))
	require.NoError(t, r.DB.Session(&gorm.Session{SkipHooks: true}).Create(&seat{1, 2, "x"}).Error)
	role := "clerk_" + rig.Scalar[string](t, r.DB, "SELECT current_database()")
	r.Exec("CREATE ROLE " + role)
	t.Cleanup(func() { r.Exec("DROP OWNED BY " + role + "; DROP ROLE " + role) })
	r.Exec("GRANT SELECT (place), UPDATE (guest) ON seats TO " + role)
	r.Exec("GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO " + role)
	r.Exec("GRANT ALL ON outbox, outbox_lanes, outbox_processed TO " + role)
	clerk := r.Open(rig.Setting("role", role))
	require.NoError(t, clerk.Model(&seat{}).Where("place = ?", 2).Update("guest", "y").Error)
	require.Equal(t, []string{"update seats 0 2"}, rig.TypesOf(rig.Records(t, r.DB)))
}
