package contract

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkSearch finds a message by everything that a customer or a log may name.
func checkSearch(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := mail("invoice")
	m.IdempotencyKey, m.OrderingKey, m.Recipient = "invoice-7", "customer 4711", "ana@example.com"
	first := enqueue(t, db, m)[0]
	m.IdempotencyKey, m.OrderingKey = "invoice-8", fmt.Sprint(first.ID)
	m.Recipient = "Ana Lima <Ana@Example.com>"
	second := enqueue(t, db, m)[0].ID
	const key, name = "8a59f4f5-d4a5-4f9f-835f-a0a58f99e2f2", "feba993a-f7ce-42f8-94f9-4a8fb96f818b"
	m = mail("receipt")
	m.IdempotencyKey, m.OrderingKey = key, name
	third := enqueue(t, db, m)[0].ID
	enqueue(t, db, mails(3)...)
	change(t, db, ended(outbox.StatusSent, longAgo), first.ID)
	both := []int64{second, first.ID}
	for _, tt := range []struct {
		options outbox.SearchOptions
		want    []int64
	}{
		{outbox.SearchOptions{Text: fmt.Sprint(first.ID)}, []int64{first.ID, second}},
		{outbox.SearchOptions{Text: first.MessageID}, both[1:]},
		{outbox.SearchOptions{Text: strings.ToUpper(first.MessageID)}, both[1:]},
		{outbox.SearchOptions{Text: key}, []int64{third}},
		{outbox.SearchOptions{Text: name}, []int64{third}},
		{outbox.SearchOptions{Text: " invoice-7 "}, both[1:]},
		{outbox.SearchOptions{Text: "customer 4711"}, both[1:]},
		{outbox.SearchOptions{Text: "ana@example.com"}, nil},
		{outbox.SearchOptions{Text: "ana@example.com", Recipients: true}, both},
		{outbox.SearchOptions{Text: "ANA@example.com", Recipients: true}, both},
		{outbox.SearchOptions{Text: "na@example.com", Recipients: true}, nil},
		{outbox.SearchOptions{
			Text: "ana@example.com", Recipients: true,
			Filter: outbox.Filter{Recipient: "nobody@example.com"},
		}, nil},
		{outbox.SearchOptions{
			Text: "ana@example.com", Recipients: true,
			Filter: outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}},
		}, both[:1]},
		{outbox.SearchOptions{Filter: outbox.Filter{Recipient: "ana@example.com"}}, both[1:]},
		{outbox.SearchOptions{Filter: outbox.Filter{Recipient: "ana@example"}}, nil},
		{outbox.SearchOptions{Filter: outbox.Filter{OrderingKey: "customer 4711"}}, both[1:]},
	} {
		found, err := outbox.Search(db, tt.options)
		require.NoError(t, err)
		var got []int64
		for _, r := range found.Records {
			got = append(got, r.ID)
			require.Empty(t, r.Recipient)
		}
		require.Equal(t, tt.want, got, "%+v", tt.options)
		require.Zero(t, found.Next.ID)
		require.Zero(t, found.Since)
	}
	requireSearchPages(t, db, both)

	_, err := outbox.Search(db, outbox.SearchOptions{})
	require.ErrorIs(t, err, outbox.ErrInvalid)
	_, err = outbox.Search(db, outbox.SearchOptions{Text: "a\x00"})
	require.ErrorIs(t, err, outbox.ErrInvalid)
}

// requireSearchPages finds the records of a recipient one by one.
func requireSearchPages(t *testing.T, db *gorm.DB, both []int64) {
	t.Helper()
	o := outbox.SearchOptions{
		Text: "ana@example.com", Recipients: true, Filter: outbox.Filter{Limit: 1}, Reveal: true,
	}
	for _, id := range both {
		found, err := outbox.Search(db, o)
		require.NoError(t, err)
		require.Equal(t, id, found.Records[0].ID)
		require.Contains(t, strings.ToLower(found.Records[0].Recipient), "ana@example.com")
		o.After = found.Next
	}
	require.Zero(t, o.After.ID, "the search is complete")
}
