package contract

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// shopBill is a model whose messages show its columns.
type shopBill struct {
	ID       int64
	Customer string
	Total    int64
}

func (b *shopBill) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return describe(c, b.Customer, b.Total), nil
}

// checkDeclaredRow passes models that have only their keys.
func checkDeclaredRow(t *testing.T, db *gorm.DB) {
	changes := installDeclared(t, db)
	require.NoError(t, db.AutoMigrate(&shopBill{}))
	changes(db.Create([]shopBill{{1, "ada", 10}, {2, "bo", 20}}))
	raise := gorm.Expr("total + 1")
	bill := shopBill{ID: 1}
	require.Equal(t, []string{"update ada 11 total"}, changes(db.Model(&bill).Update("total", raise)))
	require.Equal(t, []string{"update ada 12 total", "update bo 21 total"}, changes(
		db.Model([]shopBill{{ID: 1}, {ID: 2}}).Update("total", raise),
	))
	require.Equal(t, []string{"delete ada 12"}, changes(db.Delete(&bill)))
	require.Equal(t, shopBill{ID: 1}, bill)
}
