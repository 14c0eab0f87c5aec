package declared

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A job that marks expired rows also matches those that it has marked before.
func TestAWriteWithUnchangedRowsFinishesWhileMoreComeToMatch(t *testing.T) {
	eachShop(t, func(s shop) {
		s.exec("UPDATE items SET mark = 1 WHERE id = 3")
		require.NoError(s.t, s.interrupted(func(tx *gorm.DB) *gorm.DB {
			return tx.Model(&item{}).Where("stock > 2 AND NOW() > '2001-01-01'").Update("mark", 1)
		}, func(n int) { s.exec(fmt.Sprintf("INSERT INTO items VALUES (%d,'',9,0)", 3+n)) }))
		s.require("1:0 2:0 3:1 4:1 5:0 6:0", "update items 3", "update items 4")
	})
}
