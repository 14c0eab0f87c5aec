package mysql

import (
	"database/sql"
	"errors"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// TestARepeatedRequestFindsTheResultOfTheFirst checks the advice for repeated requests: at READ
// COMMITTED, a transaction that waited in Enqueue sees what the first one has written.
func TestARepeatedRequestFindsTheResultOfTheFirst(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		require.NoError(t, db.AutoMigrate(&parcel{}))
		request := rig.Keyed("x", "", "request")
		cities := make(chan string, 1)
		require.NoError(t, db.Transaction(func(first *gorm.DB) error {
			_, err := outbox.Enqueue(first, request)
			require.NoError(t, err)
			go func() {
				var found parcel
				_ = db.Transaction(func(tx *gorm.DB) error {
					_, err := outbox.Enqueue(tx, request)
					return errors.Join(err, tx.Take(&found).Error)
				}, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
				cities <- found.City
			}()
			waits(t, db)
			return first.Session(&gorm.Session{SkipHooks: true}).Create(&parcel{City: "Bern"}).Error
		}))
		require.Equal(t, "Bern", rig.Wait(t, "the second request ends", cities))
	})
}
