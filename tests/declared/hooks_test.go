package declared

import (
	"context"
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// article runs the hooks that the context of its statement has.
type article struct {
	ID           int64
	Likes, Views int
}

type (
	hookName string
	hookFunc = func(a *article, tx *gorm.DB) error
)

func withHook(db *gorm.DB, name hookName, hook hookFunc) *gorm.DB {
	return db.WithContext(context.WithValue(db.Statement.Context, name, hook))
}

func (a *article) run(name hookName, tx *gorm.DB) error {
	if hook, ok := tx.Statement.Context.Value(name).(hookFunc); ok {
		return hook(a, tx)
	}
	return nil
}

func (a *article) AfterFind(tx *gorm.DB) error   { return a.run("AfterFind", tx) }
func (a *article) AfterCreate(tx *gorm.DB) error { return a.run("AfterCreate", tx) }

func (a *article) OutboxMessages(_ context.Context, ch outbox.Change) ([]outbox.Message, error) {
	return announce(ch, "articles", a.ID)
}

// eachArticle runs a test with one stored article. The end of the test ends its transactions.
func eachArticle(t *testing.T, test func(t *testing.T, db *gorm.DB)) {
	eachEngine(t, &article{}, func(t *testing.T, db *gorm.DB) {
		rig.Exec(t, db, "INSERT INTO articles (id, likes, views) VALUES (1, 0, 0)")
		test(t, db.WithContext(t.Context()))
	})
}

func requireNoOpenTransaction(t *testing.T, db *gorm.DB) {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	require.Zero(t, pool.Stats().InUse, "connections in use")
}

// Without declared messages, an update does not call AfterFind.
func TestAnUpdateDoesNotWriteWhatAfterFindWrites(t *testing.T) {
	eachArticle(t, func(t *testing.T, db *gorm.DB) {
		counting := withHook(db, "AfterFind", func(a *article, tx *gorm.DB) error {
			return tx.Model(a).UpdateColumn("views", gorm.Expr("views + 1")).Error
		})
		require.NoError(t, counting.Model(&article{}).Where("id = 1").Update("likes", 1).Error)
		require.Equal(t, 1, rig.Scalar[int](t, db, "SELECT likes FROM articles"))
		require.Equal(t, []string{"update articles 1"}, rig.TypesOf(rig.Records(t, db)))
		require.Zero(t, rig.Scalar[int](t, db, "SELECT views FROM articles"))
	})
}

// Without the limit of the hook, the calls would not end.
func TestAnAfterFindThatUpdatesByConditionRunsOnce(t *testing.T) {
	eachArticle(t, func(t *testing.T, db *gorm.DB) {
		calls := 0
		counting := withHook(db, "AfterFind", func(a *article, tx *gorm.DB) error {
			if calls++; calls == 20 {
				return nil
			}
			return tx.Model(&article{}).Where("id = ?", a.ID).
				Update("views", gorm.Expr("views + 1")).Error
		})
		require.NoError(t, counting.First(&article{}).Error)
		require.Equal(t, 1, rig.Scalar[int](t, db, "SELECT views FROM articles"))
	})
}

func TestAfterFindCannotChangeTheValuesOfAnUpdate(t *testing.T) {
	eachArticle(t, func(t *testing.T, db *gorm.DB) {
		masking := withHook(db, "AfterFind", func(_ *article, tx *gorm.DB) error {
			tx.Statement.SetColumn("views", 9)
			return nil
		})
		values := map[string]any{"likes": 1}
		require.NoError(t, masking.Model(&article{}).Where("id = 1").Updates(values).Error)
		require.Equal(t, map[string]any{"likes": 1}, values)
	})
}

func TestAPanicOfAHookEndsTheTransactionOfThePlugin(t *testing.T) {
	eachArticle(t, func(t *testing.T, db *gorm.DB) {
		bare := withHook(db, "AfterCreate", func(*article, *gorm.DB) error { panic("hook") }).
			Session(&gorm.Session{SkipDefaultTransaction: true})
		require.Panics(t, func() { bare.Create(&article{ID: 2}) })
		requireNoOpenTransaction(t, db)
	})
}

// GORM passes the result of the last scope to its callbacks, even if that is a new session.
func TestAScopeMayReturnASession(t *testing.T) {
	traced := func(db *gorm.DB) *gorm.DB { return db.WithContext(db.Statement.Context) }
	eachArticle(t, func(t *testing.T, db *gorm.DB) {
		t.Run("Transaction", func(t *testing.T) {
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				return tx.Scopes(traced).Create(&article{ID: 2}).Error
			}))
			require.Equal(t, []string{"create articles 2"}, rig.TypesOf(rig.Records(t, db)))
		})
		t.Run("SkipDefaultTransaction", func(t *testing.T) {
			bare := db.Session(&gorm.Session{SkipDefaultTransaction: true})
			err := bare.Scopes(traced).Create(&article{ID: 3}).Error
			requireNoOpenTransaction(t, db)
			require.NoError(t, err)
		})
	})
}

// Save inserts a missing row with SkipHooks, which the application has not asked for.
func TestTheQueriesOfARouteRunTheirHooksInASave(t *testing.T) {
	db := rig.OpenGorm(t, rig.SQLite(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{
		Route: func(tx *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
			var first article
			if err := tx.First(&first).Error; err != nil || first.Views == 0 {
				return nil, err
			}
			return []outbox.Message{m}, nil
		},
	}))
	require.NoError(t, db.AutoMigrate(&article{}))
	db = withHook(db, "AfterFind", func(a *article, _ *gorm.DB) error {
		a.Views = 1 // like a decrypted list of subscriptions
		return nil
	})
	require.NoError(t, db.Create(&article{ID: 1}).Error)
	require.NoError(t, db.Save(&article{ID: 2}).Error)
	require.Equal(t, []string{"create articles 1", "create articles 2"},
		rig.TypesOf(rig.Records(t, db)))
}

func (a *article) AfterUpdate(tx *gorm.DB) error { return a.run("AfterUpdate", tx) }
func (a *article) AfterSave(tx *gorm.DB) error   { return a.run("AfterSave", tx) }
func (a *article) AfterDelete(tx *gorm.DB) error { return a.run("AfterDelete", tx) }

type quote struct {
	ID, ArticleID int64
	Article       article
}

// This is the table of hooks in docs/model-messages.md.
func TestHooksFollowCallsAndNotRows(t *testing.T) {
	eachArticle(t, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, db.AutoMigrate(&quote{}))
		var ran []string
		for _, name := range []hookName{"AfterCreate", "AfterUpdate", "AfterSave", "AfterDelete"} {
			db = withHook(db, name, func(a *article, _ *gorm.DB) error {
				ran = append(ran, fmt.Sprint(name, " ", a.ID))
				return nil
			})
		}
		expect := func(result *gorm.DB, want ...string) {
			t.Helper()
			require.NoError(t, result.Error)
			require.Equal(t, want, ran)
			ran = nil
		}
		expect(db.Create(&quote{Article: article{ID: 1}}), "AfterCreate 1", "AfterSave 1")
		expect(db.Omit(clause.Associations).Create(&quote{ArticleID: 1, Article: article{ID: 1}}))
		expect(db.Save([]article{{ID: 1}}), "AfterCreate 1", "AfterSave 1")
		expect(db.Save(&article{ID: 2}), "AfterUpdate 2", "AfterSave 2")
		expect(db.Model(&article{ID: 9}).Update("likes", 1), "AfterUpdate 9", "AfterSave 9")
		expect(db.Model(&article{}).Where("id > 0").Update("likes", 1), "AfterUpdate 0", "AfterSave 0")
		expect(db.Delete(&article{ID: 9}), "AfterDelete 9")
		expect(db.Where("id = 2").Delete(&article{}), "AfterDelete 0")
	})
}
