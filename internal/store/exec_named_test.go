package store

import (
	"testing"

	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/utils/tests"
)

func TestNamedParametersAreBoundAsGORMBindsThem(t *testing.T) {
	db, err := gorm.Open(tests.DummyDialector{})
	require.NoError(t, err)
	c := claiming{
		ClaimRequest: ClaimRequest{Topic: "@limit?", Limit: 5, Keys: []string{"a", "b"}},
		store:        &Store{engine: postgres{}}, ids: []int64{1, 2},
	}
	for _, statement := range []string{
		postgresClaim, postgresClaimOrdered, postgresClaimFair, postgresLease, mysqlClaimIDs,
		"@topic", "IN @keys; IN (@keys), @topic,@limit\n", "@@topic 'a@b' @> @unknown @",
	} {
		want := db.Raw(statement, c.params()).Statement
		got := raw(db, statement, []any{c.params()}).Statement
		require.Equal(t, want.SQL.String(), got.SQL.String())
		require.Equal(t, want.Vars, got.Vars)
	}
}
