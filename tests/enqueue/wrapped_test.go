package enqueue

import (
	"context"
	"database/sql"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// tracedTx hides its transaction, as a wrapper for tracing can.
type tracedTx struct{ committer }

type committer interface {
	gorm.ConnPool
	gorm.TxCommitter
}

type completeTx struct{ tracedTx }

func (tx completeTx) StmtContext(ctx context.Context, stmt *sql.Stmt) *sql.Stmt {
	return tx.committer.(*sql.Tx).StmtContext(ctx, stmt)
}

func TestTheErrorNamesWhatAWrappedTransactionLacks(t *testing.T) {
	for _, skip := range []bool{false, true} {
		db := rig.OpenSQLite(t, gorm.Config{SkipDefaultTransaction: skip})
		require.NoError(t, db.Use(outbox.Plugin{}))
		_, err := outbox.Enqueue(db, rig.Mail("x"))
		require.ErrorIs(t, err, outbox.ErrNoTransaction)
		require.NotContains(t, err.Error(), "StmtContext")

		tx := rig.Begin(t, db)
		wrapper := &tracedTx{tx.Statement.ConnPool.(*sql.Tx)}
		tx.Statement.ConnPool = wrapper
		_, err = outbox.Enqueue(tx, rig.Mail("x"))
		require.ErrorIs(t, err, outbox.ErrNoTransaction)
		require.ErrorContains(t, err, "enqueue.tracedTx")
		require.ErrorContains(t, err, "StmtContext")

		tx.Statement.ConnPool = &completeTx{*wrapper}
		_, err = outbox.Enqueue(tx, rig.Mail("x"))
		require.NoError(t, err)
	}
}
