package declared

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/plugin/optimisticlock"
	"gorm.io/sharding"
)

type ticket struct {
	ID      string `gorm:"size:20"`
	Title   string
	Version optimisticlock.Version
}

func (k *ticket) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "tickets", k.ID)
}

func TestOptimisticLock(t *testing.T) {
	eachEngine(t, &ticket{}, func(t *testing.T, db *gorm.DB) {
		k := ticket{ID: "a"}
		for range 3 { // the first and the last are upserts, because the row is missing or newer
			require.NoError(t, db.Save(&k).Error)
		}
		stale := ticket{ID: "a", Version: optimisticlock.Version{Int64: 9, Valid: true}}
		require.Zero(t, db.Model(&stale).Update("title", "lost").RowsAffected)
		require.NoError(t, db.Session(&gorm.Session{SkipHooks: true}).Save(&stale).Error)
		require.NoError(t, db.Model(&ticket{}).Where("id = 'a'").Update("title", "new").Error)
		require.Equal(t, []string{"create tickets a", "update tickets a", "update tickets a", "update tickets a"},
			rig.TypesOf(rig.Records(t, db)))
	})
}

// eachSharded runs a test with two shards of items, by stock. Other tables are not sharded.
func eachSharded(t *testing.T, test func(t *testing.T, db *gorm.DB)) {
	eachEngine(t, &article{}, func(t *testing.T, db *gorm.DB) {
		if db.Name() == "sqlite" {
			return // which gorm.io/sharding does not support
		}
		require.NoError(t, db.AutoMigrate(&item{}))
		for _, shard := range []string{"items_0", "items_1"} {
			rig.Exec(t, db, "CREATE TABLE "+shard+" (id bigint PRIMARY KEY, code text, stock bigint, mark bigint)")
		}
		require.NoError(t, db.Use(sharding.Register(sharding.Config{
			ShardingKey: "stock", NumberOfShards: 2, PrimaryKeyGenerator: sharding.PKSnowflake,
		}, "items")))
		test(t, db)
	})
}

func TestShardedTables(t *testing.T) {
	eachSharded(t, func(t *testing.T, db *gorm.DB) {
		require.ErrorIs(t, db.Create(&item{ID: 1, Stock: 1}).Error, outbox.ErrNoTransaction)
		require.Zero(t, rig.Count(t, db, "items_1"))

		tx := rig.Begin(t, db)
		require.NoError(t, tx.Create([]item{{ID: 1, Stock: 1}, {ID: 2, Stock: 1}}).Error)
		require.NoError(t, tx.Model(&item{ID: 1}).Where("stock = ?", 1).Update("mark", 1).Error)
		require.NoError(t, tx.Where("stock = ?", 1).Delete(&item{ID: 2}).Error)
		for _, refused := range []*gorm.DB{
			tx.Clauses(clause.OnConflict{UpdateAll: true}).Create(&item{ID: 1, Stock: 1, Mark: 2}),
			tx.Model(&item{}).Where("stock = ?", 1).Update("mark", 2),
			tx.Where("stock = ?", 1).Delete(&item{}),
		} {
			require.ErrorIs(t, refused.Error, outbox.ErrInvalid)
			require.ErrorContains(t, refused.Error, "gorm.io/sharding")
		}
		require.Equal(t, 1, rig.Scalar[int](t, tx, "SELECT SUM(mark) FROM items_1"))
		whole := tx.Set(sharding.ShardingIgnoreStoreKey, true).Session(&gorm.Session{})
		require.Zero(t, rig.Scalar[int](t, tx, "SELECT /* nosharding */ COUNT(*) FROM items"))

		require.NoError(t, tx.Table("items_1").Where("stock = ?", 1).Delete(&item{}).Error)
		require.NoError(t, whole.Save([]item{{ID: 3}}).Error)
		require.Equal(t, []string{
			"create items 1", "create items 2", "update items 1", "delete items 2", "delete items 1", "create items 3",
		}, rig.TypesOf(rig.Records(t, tx)))
	})
}

func TestOtherTablesBesideShardedOnes(t *testing.T) {
	eachSharded(t, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			require.NoError(t, tx.Save(&article{ID: 1}).Error)
			require.NoError(t, tx.Model(&article{}).Where("likes = ?", 0).Update("likes", 1).Error)
			return tx.Where("ABS(likes) = 1").Delete(&article{}).Error
		}))
		require.Equal(t, []string{"create articles 1", "update articles 1", "delete articles 1"},
			rig.TypesOf(rig.Records(t, db)))
	})
}

// gorm.io/sharding turns off GORM's default transaction, for all tables.
func TestAHookNeedsATransactionWithSharding(t *testing.T) {
	eachSharded(t, func(t *testing.T, db *gorm.DB) {
		db = withHook(db, "AfterCreate", func(_ *article, tx *gorm.DB) error {
			_, err := outbox.Enqueue(tx, rig.Mail("hook"))
			return err
		})
		require.ErrorIs(t, db.Create(&article{ID: 1}).Error, outbox.ErrNoTransaction)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error { return tx.Create(&article{ID: 2}).Error }))
		require.Equal(t, []string{"hook", "create articles 2"}, rig.TypesOf(rig.Records(t, db)))
	})
}
