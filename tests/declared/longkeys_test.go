package declared

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Snowflake IDs are often strings in Go, and neighbors are equal as floating-point numbers.
func TestABatchTellsLongNumbersInStringsApart(t *testing.T) {
	eachShop(t, func(s shop) {
		const fresh, old = "1800000000000000001", "1800000000000000002"
		for _, column := range []string{"bigint", "decimal(20)", "varchar(20)"} {
			s.exec("DROP TABLE IF EXISTS labels")
			s.exec("CREATE TABLE labels (name " + column + " PRIMARY KEY, uses bigint)")
			s.exec("INSERT INTO labels VALUES (" + old + ", 0)")
			require.NoError(s.t, s.db.Save([]label{{fresh, 1}, {old, 1}}).Error)
			s.require("1:0 2:0 3:0", "create labels "+fresh, "update labels "+old)
		}
	})
}
