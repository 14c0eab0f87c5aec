package main

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// openTables returns a database with the tables of the shop.
func openTables(t *testing.T) *gorm.DB {
	t.Helper()
	db, err := connect("sqlite:" + t.TempDir() + "/shop.db")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, disconnect(db)) })
	require.NoError(t, install(db))
	return db
}

// TestTheShopCallsNoProvider fails if a transaction of the shop makes an HTTP request.
func TestTheShopCallsNoProvider(t *testing.T) {
	db := openTables(t)
	outboxtest.GuardHTTP(t, db, http.DefaultClient)
	require.NoError(t, db.Create(&Product{SKU: "tea", Stock: 1}).Error)
	shop := &Shop{db: db}
	order := Order{Tenant: "north", Customer: "ada@example.com", Product: "tea", Quantity: 1}
	require.NoError(t, shop.Place(t.Context(), &order))
	_, err := shop.Ship(t.Context(), order.ID, "parcel-1")
	require.NoError(t, err)
	_, err = shop.Announce(t.Context(), order.ID)
	require.NoError(t, err)
}

// TestTheWarehousePicksEachOrderOnce delivers orders to the warehouse while workers die and replies
// are lost. Events arrive more than once, and each order must be on the pick list once.
func TestTheWarehousePicksEachOrderOnce(t *testing.T) {
	const orders = 20
	db := openTables(t)
	warehouse := &Warehouse{db: db}
	outboxtest.Chaos(t, db, orderPlaced.Handle(warehouse.OrderPlaced), outboxtest.ChaosOptions{
		Messages: orders,
		Message: func(n int) outbox.Message {
			return orderPlaced.Message(OrderPlaced{OrderID: int64(n), Product: "tea", Quantity: 1})
		},
	})
	var picks int64
	require.NoError(t, db.Model(&Pick{}).Count(&picks).Error)
	require.EqualValues(t, orders, picks)
}

// TestAChangeDoesNotOvertakeItsOrder delivers a backlog of orders and their changes. The first
// attempt of each order fails, so a change that does not wait for it always arrives first.
func TestAChangeDoesNotOvertakeItsOrder(t *testing.T) {
	const orders = 20
	db := openTables(t)
	require.NoError(t, db.Create(&Product{SKU: "tea", Stock: 2 * orders}).Error)
	shop := &Shop{db: db}
	for range orders {
		order := Order{Tenant: "north", Customer: "ada@example.com", Product: "tea", Quantity: 1}
		require.NoError(t, shop.Place(t.Context(), &order))
		require.NoError(t, shop.SetQuantity(t.Context(), order.ID, 2))
	}

	warehouse := &Warehouse{db: db}
	onSecondAttempt := func(ctx context.Context, event OrderPlaced, d outbox.Delivery) error {
		if d.Attempt == 1 {
			return errors.New("the warehouse is busy")
		}
		return warehouse.OrderPlaced(ctx, event, d)
	}
	events, err := outbox.Mux(
		orderPlaced.Handle(onSecondAttempt),
		outbox.Define[OrderMail](topicOrders, typeChanged).Handle(warehouse.OrderChanged),
	)
	require.NoError(t, err)
	transports := map[string]outbox.Transport{topicOrders: events}
	require.Equal(t, orders, outboxtest.Drain(t, db, transports).Retried)
	outboxtest.Elapse(t, db, time.Minute)
	outboxtest.Drain(t, db, transports)

	var quantities []int
	require.NoError(t, db.Model(&Pick{}).Pluck("quantity", &quantities).Error)
	require.Equal(t, slices.Repeat([]int{2}, orders), quantities)
}

// TestOnlyANewQuantitySendsAMail covers Save, which sets every column whether or not it has changed.
func TestOnlyANewQuantitySendsAMail(t *testing.T) {
	db := openTables(t)
	require.NoError(t, db.Create(&Product{SKU: "tea", Stock: 3}).Error)
	shop := &Shop{db: db}
	order := Order{Tenant: "north", Customer: "ada@example.com", Product: "tea", Quantity: 1}
	require.NoError(t, shop.Place(t.Context(), &order))
	changed := outboxtest.Match{Topic: topicEmail, Type: typeChanged}

	order.Phone = "+12025550100"
	require.NoError(t, db.Save(&order).Error)
	outboxtest.RequireNotEnqueued(t, db, changed)

	for range 2 {
		require.NoError(t, shop.SetQuantity(t.Context(), order.ID, 3))
	}
	require.ErrorIs(t, shop.SetQuantity(t.Context(), order.ID, 4), ErrOutOfStock)
	outboxtest.RequireCount(t, db, 1, changed)
}
