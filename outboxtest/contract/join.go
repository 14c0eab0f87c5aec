package contract

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var joinChecks = []check{{"enqueues in a transaction of database/sql", checkJoin}}

func checkJoin(t *testing.T, db *gorm.DB) {
	installInShop(t, db, outbox.Plugin{Route: toEndpoints})
	pool, err := db.DB()
	require.NoError(t, err)
	for _, commit := range []bool{false, true} {
		raw, err := pool.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		tx := outbox.Join(db.Where("id = 0"), raw)
		require.NoError(t, tx.Create(&shopOrder{ID: 1, Note: "endpoint"}).Error)
		for version := range 2 {
			_, err = outbox.Enqueue(tx, update("price", version))
			require.NoError(t, err)
		}
		if commit {
			require.NoError(t, raw.Commit())
		} else {
			require.NoError(t, raw.Rollback())
			require.Empty(t, records(t, db))
		}
		_, err = outbox.Enqueue(tx, mail("too late"))
		require.ErrorIs(t, err, outbox.ErrNoTransaction)
	}
	require.Equal(t, []string{"1"}, versions(deliverAll(t, db)))
	_, err = outbox.Enqueue(outbox.Join(db, nil), mail("outside"))
	require.ErrorIs(t, err, outbox.ErrNoTransaction)
	require.EqualError(t, err, "outbox: no transaction: the *sql.Tx is nil")
	_, err = outbox.Enqueue(db, mail("outside"))
	require.ErrorIs(t, err, outbox.ErrNoTransaction, "db itself is unchanged")
}
