package contract

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var loopChecks = []check{
	{"with one idempotency key is refused", checkLoopWithKey},
	{"with one Replace key is refused", checkLoopWithReplace},
	{"is noticed late in an import", checkLoopInImport},
	{"is not a corrected address", checkCorrectedAddress},
}

func paidTo(recipient string) outbox.Message {
	m := keyed("order:42:paid", "paid")
	m.Recipient = recipient
	return m
}

func statusTo(recipient string) outbox.Message {
	m := mail("status")
	m.Recipient, m.OrderingKey, m.Replace = recipient, "order:42", true
	return m
}

func checkLoopWithKey(t *testing.T, db *gorm.DB) {
	install(t, db)
	for _, repeated := range []bool{false, true} { // the second is a retry of the request
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			first := enqueueIn(t, tx, paidTo("ana@example.test"))
			require.Equal(t, !repeated, first.New)
			require.NoError(t, tx.Transaction(func(nested *gorm.DB) error {
				_, err := outbox.Enqueue(nested, keyed("other", "between"))
				return err
			}))
			for _, recipient := range []string{"bo@example.test", "cy@example.test", ""} {
				receipt, err := outbox.Enqueue(tx, paidTo(recipient))
				require.ErrorIs(t, err, outbox.ErrKeyInUse)
				require.Regexp(t, "recipient's ID in the key, or use only one address", err)
				require.NotContains(t, err.Error(), "example.test")
				require.Equal(t, first.ID, receipt.ID)
			}
			require.False(t, enqueueIn(t, tx, paidTo("Ana <ANA@example.test>")).New)

			receipts, err := outbox.EnqueueAll(tx, []outbox.Message{paidTo("bo@example.test"), mail("other")})
			require.ErrorIs(t, err, outbox.ErrKeyInUse)
			require.True(t, receipts[1].New)
			return nil
		}))
	}
}

func checkLoopWithReplace(t *testing.T, db *gorm.DB) {
	install(t, db)
	var last outbox.Receipt
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		enqueueIn(t, tx, statusTo("ana@example.test"))
		last = enqueueIn(t, tx, statusTo("ana@example.test"))
		_, err := outbox.EnqueueAll(tx, []outbox.Message{mail("other"), statusTo("bo@example.test")})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.Regexp(t, "recipient's ID in the OrderingKey, or use only one address", err)
		return nil
	}))
	require.Equal(t, outbox.StatusPending, record(t, db, last.ID).Status)
	n, err := outbox.Count(db, outbox.Filter{All: true})
	require.NoError(t, err)
	require.EqualValues(t, 2, n, "the refused call has written nothing")
}

func checkLoopInImport(t *testing.T, db *gorm.DB) {
	install(t, db)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		for round := range 3 {
			ms := make([]outbox.Message, 999)
			for i := range ms {
				ms[i] = keyed(fmt.Sprint(round, ":", i), "import")
			}
			_, err := outbox.EnqueueAll(tx, ms)
			require.NoError(t, err)
			m := paidTo("ana@example.test")
			m.IdempotencyKey += fmt.Sprint(round)
			enqueueIn(t, tx, m)
			m.Recipient = "bo@example.test"
			_, err = outbox.Enqueue(tx, m)
			require.ErrorIs(t, err, outbox.ErrKeyInUse)
		}
		return nil
	}))
}

func checkCorrectedAddress(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, paidTo("jon@example.test"), statusTo("jon@example.test"))
	corrected := enqueue(t, db, paidTo("john@example.test"), statusTo("john@example.test"))
	require.False(t, corrected[0].New)
	require.True(t, corrected[1].New)

	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		for _, to := range []string{"ana@example.test", "bo@example.test", "cy@example.test"} {
			_, err := outbox.Cancel(tx.WithContext(t.Context()), outbox.Filter{All: true})
			require.NoError(t, err)
			require.True(t, enqueueIn(t, tx, paidTo(to)).New)
			require.True(t, enqueueIn(t, tx, statusTo(to)).New)
		}
		return nil
	}))
}
