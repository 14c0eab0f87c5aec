package examples

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// These are the models and events of docs/cheatsheet.md.
type (
	Order struct {
		ID                      int64
		TenantID, Email, Status string
	}
	User struct {
		ID              int64
		TenantID, Email string
		BadEmail        bool
	}
	Product struct {
		ID, Price int64
		TenantID  string
	}
	Reservation struct {
		ID, OrderID int64
		TenantID    string
	}
	Placed  struct{ OrderID int64 }
	Shipped struct{ OrderID int64 }
)

func (o *Order) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	if c.Op != outbox.OpCreate {
		return nil, nil
	}
	return []outbox.Message{{
		Topic: "orders", Type: "placed", TenantID: o.TenantID, Payload: Placed{OrderID: o.ID},
		OrderingKey: fmt.Sprintf("order:%d", o.ID),
	}}, nil
}

var _ outbox.Declarer = (*Order)(nil)

// Two tenants have an order with the same ID, and therefore use the same keys.
var (
	acmeOrder   = Order{ID: 42, TenantID: "acme", Email: "ana@acme.example"}
	globexOrder = Order{ID: 42, TenantID: "globex", Email: "gil@globex.example"}
)

// openCheatSheet returns a database with an outbox and the tables of the models.
func openCheatSheet(t *testing.T, plugins ...outbox.Plugin) *gorm.DB {
	db := sqlitetest.Open(t, plugins...)
	require.NoError(t, db.AutoMigrate(&Order{}, &User{}, &Reservation{}))
	return db
}

// commit runs a function in a transaction, which must succeed.
func commit[T any](t *testing.T, db *gorm.DB, f func(*gorm.DB, T) error, argument T) {
	t.Helper()
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error { return f(tx, argument) }))
}

// drainTopic delivers the due messages of a topic through a transport.
func drainTopic(t *testing.T, db *gorm.DB, topic string, transport outbox.Transport) outbox.Summary {
	t.Helper()
	return rig.Counts(outboxtest.Drain(t, db, map[string]outbox.Transport{topic: transport}))
}

// delivered delivers the due messages of a topic, and describes each.
func delivered(t *testing.T, db *gorm.DB, topic string) (messages []string) {
	t.Helper()
	recorder := outboxtest.NewRecorder()
	drainTopic(t, db, topic, recorder)
	for _, d := range recorder.Deliveries() {
		messages = append(messages, fmt.Sprintf("%s/%s/%s/%s", d.TenantID, d.Type, d.Recipient, d.Payload))
	}
	return messages
}

func TestCheatSheet_SetUp(t *testing.T) {
	db := sqlitetest.OpenEmpty(t)

	plugin := outbox.Plugin{Topics: []string{"email", "orders", "prices"}}
	check(db.Use(plugin)) // creates the tables

	rig.Enqueue(t, db, outbox.Message{Topic: "email"}, outbox.Message{Topic: "orders"}, outbox.Message{Topic: "prices"})
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "emails"})
		return err
	}), outbox.ErrInvalid)
	require.ErrorIs(t, db.Use(plugin), gorm.ErrRegistered)
}

func confirmOrder(ctx context.Context, db *gorm.DB, order Order) error {
	return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(&order).Error; err != nil {
			return err
		}
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "confirmation", TenantID: order.TenantID, Recipient: order.Email,
			Payload: map[string]any{"order": order.ID},
		})
		return err
	})
}

func TestCheatSheet_Enqueue(t *testing.T) {
	db := openCheatSheet(t)
	require.NoError(t, confirmOrder(t.Context(), db, acmeOrder))
	require.Error(t, confirmOrder(t.Context(), db, acmeOrder), "the ID is taken")
	require.Equal(t, []string{`acme/confirmation/ana@acme.example/{"order":42}`}, delivered(t, db, "email"))

	refusing := openCheatSheet(t, outbox.Plugin{Topics: []string{"orders"}})
	require.ErrorIs(t, confirmOrder(t.Context(), refusing, acmeOrder), outbox.ErrInvalid)
	require.Zero(t, rig.Count(t, refusing, "orders"), "no order exists without its email")
}

func TestCheatSheet_ModelChanges(t *testing.T) {
	db, order := openCheatSheet(t), acmeOrder
	require.NoError(t, db.Create(&order).Error)
	require.NoError(t, db.Save(&order).Error)
	require.NoError(t, db.Session(&gorm.Session{SkipHooks: true}).Create(&Order{ID: 43}).Error)
	rig.Exec(t, db, "INSERT INTO orders (id) VALUES (44)")
	require.Equal(t, []string{`acme/placed//{"OrderID":42}`}, delivered(t, db, "orders"))
}

func sendReceipt(tx *gorm.DB, order Order, user User) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "email", Type: "receipt", TenantID: order.TenantID, Recipient: user.Email,
		IdempotencyKey: fmt.Sprintf("receipt:%d:user:%d", order.ID, user.ID),
	})
	return err
}

func TestCheatSheet_RepeatedRequest(t *testing.T) {
	db := openCheatSheet(t)
	request := func(order Order, users ...User) {
		for _, user := range users {
			commit(t, db, func(tx *gorm.DB, user User) error { return sendReceipt(tx, order, user) }, user)
		}
	}
	ana, bea := User{ID: 1, Email: "ana@acme.example"}, User{ID: 2, Email: "bea@acme.example"}
	request(acmeOrder, ana, bea, ana)
	request(globexOrder, User{ID: 1, Email: "gil@globex.example"})
	require.ElementsMatch(t, []string{
		"acme/receipt/ana@acme.example/null", "acme/receipt/bea@acme.example/null",
		"globex/receipt/gil@globex.example/null",
	}, delivered(t, db, "email"))

	request(acmeOrder, ana, bea)
	require.Empty(t, delivered(t, db, "email"))
}

func remindAt(tx *gorm.DB, order Order, sendAt time.Time) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "email", Type: "reminder", TenantID: order.TenantID, Recipient: order.Email,
		IdempotencyKey: fmt.Sprintf("reminder:%d", order.ID),
		ScheduledFor:   sendAt, // or Delay
		ExpiresAt:      sendAt.Add(24 * time.Hour),
	})
	return err
}

// scheduleReminder schedules a reminder that is due when 24 hours have elapsed, however the
// database rounds its time.
func scheduleReminder(tx *gorm.DB, order Order) error {
	return remindAt(tx, order, time.Now().Add(24*time.Hour-time.Second))
}

func cancelReminder(tx *gorm.DB, order Order) error {
	_, err := outbox.Cancel(tx, outbox.Filter{
		TenantID: order.TenantID, IdempotencyKey: fmt.Sprintf("reminder:%d", order.ID),
	})
	return err
}

func TestCheatSheet_DelayAndExpiry(t *testing.T) {
	db := openCheatSheet(t)
	commit(t, db, scheduleReminder, acmeOrder)
	outboxtest.Elapse(t, db, 23*time.Hour)
	require.Empty(t, delivered(t, db, "email"))
	outboxtest.Elapse(t, db, time.Hour)
	require.Equal(t, []string{"acme/reminder/ana@acme.example/null"}, delivered(t, db, "email"))

	commit(t, db, scheduleReminder, globexOrder)
	outboxtest.Elapse(t, db, 49*time.Hour)
	require.Equal(t, outbox.Summary{Claimed: 1, Expired: 1}, drainTopic(t, db, "email", &rig.Mailbox{}))
}

func TestCheatSheet_AReminderForNextWeekIsSent(t *testing.T) {
	const week = 7 * 24 * time.Hour
	db := openCheatSheet(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		return remindAt(tx, acmeOrder, time.Now().Add(week))
	}))
	outboxtest.Elapse(t, db, week+time.Hour)
	require.Equal(t, []string{"acme/reminder/ana@acme.example/null"}, delivered(t, db, "email"))
}

func TestCheatSheet_Cancel(t *testing.T) {
	db := openCheatSheet(t)
	commit(t, db, scheduleReminder, acmeOrder)
	commit(t, db, scheduleReminder, globexOrder)
	commit(t, db, cancelReminder, acmeOrder)
	outboxtest.Elapse(t, db, 24*time.Hour)
	require.Equal(t, []string{"globex/reminder/gil@globex.example/null"}, delivered(t, db, "email"))

	for _, order := range []Order{acmeOrder, globexOrder} {
		commit(t, db, cancelReminder, order)
		commit(t, db, scheduleReminder, order)
	}
	outboxtest.Elapse(t, db, 24*time.Hour)
	require.Equal(t, []string{"acme/reminder/ana@acme.example/null"}, delivered(t, db, "email"),
		"the reminder that was sent keeps its key")
}

func shipOrder(tx *gorm.DB, order Order) error {
	if err := tx.Model(&order).Update("status", "shipped").Error; err != nil {
		return err
	}
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "orders", Type: "shipped", TenantID: order.TenantID, Payload: Shipped{OrderID: order.ID},
		OrderingKey: fmt.Sprintf("order:%d", order.ID),
	})
	return err
}

func TestCheatSheet_Order(t *testing.T) {
	db := openCheatSheet(t)
	require.NoError(t, db.Create(new(acmeOrder)).Error)
	commit(t, db, shipOrder, acmeOrder)
	require.Equal(t, "shipped", rig.Scalar[string](t, db, "SELECT status FROM orders"))

	broker := outboxtest.NewRecorder(outboxtest.Fail(context.DeadlineExceeded))
	drainTopic(t, db, "orders", broker)
	require.Equal(t, 1, broker.Count(), "the second event waits for the retry of the first")
	outboxtest.Elapse(t, db, time.Minute)
	require.Equal(t, []string{`acme/placed//{"OrderID":42}`, `acme/shipped//{"OrderID":42}`},
		delivered(t, db, "orders"))
}

func publishPrice(tx *gorm.DB, product Product) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "prices", TenantID: product.TenantID,
		Payload:     map[string]any{"product": product.ID, "price": product.Price},
		OrderingKey: fmt.Sprintf("product:%d", product.ID), Replace: true,
	})
	return err
}

func TestCheatSheet_OnlyTheLatest(t *testing.T) {
	db := openCheatSheet(t)
	for _, product := range []Product{
		{ID: 7, TenantID: "acme", Price: 10}, {ID: 8, TenantID: "acme", Price: 20},
		{ID: 7, TenantID: "globex", Price: 30}, {ID: 7, TenantID: "acme", Price: 11},
	} {
		commit(t, db, publishPrice, product)
	}
	require.ElementsMatch(t, []string{
		`acme///{"price":11,"product":7}`, `acme///{"price":20,"product":8}`,
		`globex///{"price":30,"product":7}`,
	}, delivered(t, db, "prices"))
}

func TestCheatSheet_TestYourCode(t *testing.T) {
	remind := func(tx *gorm.DB) error { return scheduleReminder(tx, acmeOrder) }

	db := sqlitetest.Open(t) // in memory, with an outbox
	require.NoError(t, db.Transaction(remind))
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Topic: "email", Type: "reminder"})

	outboxtest.Elapse(t, db, 24*time.Hour) // makes delayed messages and retries due
	mailer := outboxtest.NewRecorder()
	outboxtest.Drain(t, db, map[string]outbox.Transport{"email": mailer})
	require.Len(t, mailer.Deliveries(), 1)
}
