package outbox_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// These tests run the hooks of Account, which the guide recommends.

func TestAHookInARetriedTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		write        func(tx *gorm.DB, value any) *gorm.DB
		buildsInside bool
		welcomes     int
	}{
		"Create of the same model": {(*gorm.DB).Create, false, 1},
		"Create of a new model":    {(*gorm.DB).Create, true, 1},
		"Save of a new model":      {(*gorm.DB).Save, true, 1},
		"Save of the same model":   {(*gorm.DB).Save, false, 0}, // which the guide warns of
	} {
		t.Run(name, func(t *testing.T) {
			db := sqlitetest.Open(t)
			require.NoError(t, db.AutoMigrate(&Account{}))
			account := &Account{Email: "ana@example.com"}
			for _, result := range []error{errors.New("deadlock"), nil} {
				require.Equal(t, result, db.Transaction(func(tx *gorm.DB) error {
					if c.buildsInside {
						account = &Account{Email: "ana@example.com"}
					}
					require.NoError(t, c.write(tx, account).Error)
					return result
				}))
			}
			require.NoError(t, db.Take(&Account{}).Error)
			outboxtest.RequireCount(t, db, c.welcomes, outboxtest.Match{Type: "welcome"})
		})
	}
}

func TestAHookDoesNotWelcomeASoftDeletedAccountAgain(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&Account{}, &Purchase{}))
	account := &Account{Email: "ana@example.com"}
	require.NoError(t, db.Create(account).Error)
	require.NoError(t, db.Delete(account).Error)
	require.NoError(t, db.Exec("DELETE FROM outbox").Error)

	require.NoError(t, db.Create(&Purchase{Account: account}).Error)
	outboxtest.RequireNotEnqueued(t, db, outboxtest.Match{Type: "welcome"})
}

// The guide warns of this.
func TestAHookTakesAConflictingRowForANewOne(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&Account{}))
	require.NoError(t, db.Exec("INSERT INTO accounts (email) VALUES ('old@example.com')").Error)

	accounts := []Account{{Email: "old@example.com"}, {Email: "new@example.com"}}
	require.NoError(t, db.Clauses(clause.OnConflict{DoNothing: true}).Create(&accounts).Error)

	var created Account
	require.NoError(t, db.Take(&created, "email = ?", "new@example.com").Error)
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{
		Recipient: "old@example.com", IdempotencyKey: fmt.Sprint("welcome:", created.ID),
	})
}
