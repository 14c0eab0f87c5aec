package declared

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// wallet runs a query of its own when it is loaded.
type wallet struct {
	ID    int64
	Cents int
}

func (w *wallet) AfterFind(tx *gorm.DB) error {
	var ids []int64
	return tx.WithContext(tx.Statement.Context).Table("wallets").Pluck("id", &ids).Error
}

func (w *wallet) OutboxMessages(_ context.Context, ch outbox.Change) ([]outbox.Message, error) {
	return announce(ch, "wallets", w.ID)
}

// Without declared messages, an update does not call AfterFind at all.
func TestAfterFindDoesNotInheritTheStatementThatWroteItsRow(t *testing.T) {
	eachEngine(t, &wallet{}, func(t *testing.T, db *gorm.DB) {
		rig.Exec(t, db, "INSERT INTO wallets (id, cents) VALUES (1, 0)")
		credit := db.Model(&wallet{}).Where("id = 1").Update("cents", gorm.Expr("cents + 5"))
		require.NoError(t, credit.Error)
		require.Equal(t, 5, rig.Scalar[int](t, db, "SELECT cents FROM wallets"))
	})
}
