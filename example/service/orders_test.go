package main

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
)

func TestARepeatedOrderIsAnnouncedOnce(t *testing.T) {
	db := sqlitetest.Open(t, plugin) // the plugin of production, on a database in memory
	require.NoError(t, db.AutoMigrate(&Order{}, &Endpoint{}))
	require.NoError(t, db.Create([]Endpoint{
		{TenantID: "north", URL: "https://erp.north.invalid"},
		{TenantID: "north", URL: "https://crm.north.invalid"},
		{TenantID: "south", URL: "https://erp.south.invalid"},
	}).Error)

	order := Order{TenantID: "north", ID: "1", Email: "ada@example.com", Product: "tea", Quantity: 2}
	require.NoError(t, placeOrder(db, order))
	require.NoError(t, placeOrder(db, order))

	outboxtest.RequireCount(t, db, 2, outboxtest.Match{Topic: "webhook", Type: "order.placed"})
	sent := outboxtest.RequireCount(t, db, 1, outboxtest.Match{Recipient: "ada@example.com"})[0]

	// A template that does not fit its payload would otherwise fail only in production.
	render, err := loadTemplates()
	require.NoError(t, err)
	mail, err := render(t.Context(), outbox.Delivery{Type: sent.Type, Payload: []byte(sent.Payload)})
	require.NoError(t, err)
	require.Contains(t, mail.Text, "2 × tea")
}
