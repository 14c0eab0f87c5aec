package worker

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
)

// A search that has what it looks for says nothing of the records that it has not read.
func TestASearchEndsWithItsMessage(t *testing.T) {
	db := sqlitetest.Open(t)
	for range 3 {
		require.NoError(t, enqueueOrder(db, "placed", func() error { return nil }))
	}
	require.NoError(t, db.Exec("UPDATE outbox SET id = id + 1000000 WHERE id > 1").Error)
	last, err := outbox.Get(db, 1000003, outbox.GetOptions{})
	require.NoError(t, err)
	found, err := outbox.Search(db, outbox.SearchOptions{Text: last.MessageID})
	require.NoError(t, err)
	require.Len(t, found.Records, 1)
	require.Zero(t, found.Next.ID)
	require.Zero(t, found.Since)

	o := outbox.SearchOptions{Filter: outbox.Filter{Type: "placed", Limit: 1}}
	found, err = outbox.Search(db, o)
	require.NoError(t, err)
	require.EqualValues(t, 1000003, found.Next.ID)
	require.Zero(t, found.Since, "a full page is no interrupted search")
}
