package docs

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The files snippets_*_test.go hold the code of the guides that no example has, and check what the
// guides say about it.

type Order struct {
	ID    int64
	Email string
}

type Confirmation struct {
	OrderID int64 `json:"order_id"`
}

func placeOrder(ctx context.Context, db *gorm.DB, order *Order) error {
	return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(order).Error; err != nil {
			return err
		}
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic:     "email",
			Type:      "order_confirmation",
			Recipient: order.Email,
			Payload:   Confirmation{OrderID: order.ID},
		})
		return err
	})
}

func sendEmail(ctx context.Context, d outbox.Delivery) (string, error) {
	confirmation, err := outbox.Decode[Confirmation](d)
	if err != nil {
		return "", err
	}
	return mailer.Send(ctx, d.Recipient, confirmation.OrderID, d.ProviderKey)
}

func startDelivery(ctx context.Context, db *gorm.DB) (stop func(), err error) {
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports:  map[string]outbox.Transport{"email": outbox.TransportFunc(sendEmail)},
		Retention:   outbox.Retention{Sent: 30 * 24 * time.Hour},
		StopTimeout: 7 * time.Second, // Docker kills a process 10 seconds after SIGTERM
	})
	if err != nil {
		return nil, err
	}
	return processor.Start(ctx), nil
}

// mailer stands in for the client of an email provider.
var mailer fakeMailer

type fakeMailer struct{}

func (fakeMailer) Send(_ context.Context, to string, order int64, _ string) (string, error) {
	return fmt.Sprint(to, "/", order), nil
}

func TestGettingStarted(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	install := func() error {
		if err := db.Use(outbox.Plugin{Topics: []string{"email"}}); err != nil {
			return err
		}
		return db.AutoMigrate(&Order{})
	}
	require.NoError(t, install())
	require.NoError(t, placeOrder(t.Context(), db, &Order{ID: 7, Email: "ana@example.com"}))

	deliverUntil := func(what string, holds func() bool) {
		stop, err := startDelivery(t.Context(), db)
		require.NoError(t, err)
		defer stop()
		rig.Await(t, what, holds)
	}
	deliverUntil("the message is sent", func() bool { return rig.Records(t, db)[0].Status == outbox.StatusSent })
	require.Equal(t, "ana@example.com/7", *rig.Records(t, db)[0].ExternalID)

	rig.Exec(t, db, `UPDATE outbox SET sent_at = strftime('%Y-%m-%d %H:%M:%f+00:00', 'now', '-31 days'),
		created_at = strftime('%Y-%m-%d %H:%M:%f+00:00', 'now', '-31 days')`)
	deliverUntil("retention deletes it", func() bool { return rig.Count(t, db, "outbox") == 0 })
}

func TestEnqueueing(t *testing.T) {
	db := installed(t)
	err := db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "orders", Payload: map[string]any{"id": 7}})
		return err
	})
	require.NoError(t, err)
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Topic: "orders", Payload: map[string]int{"id": 7}})
}

func TestTheStoredFormOfBytes(t *testing.T) {
	db := installed(t)
	rig.Enqueue(t, db, outbox.Message{
		Topic: "orders", Payload: outbox.Bytes{ContentType: "application/x-protobuf", Data: []byte{8, 0x96, 1}},
	})
	require.JSONEq(t, blocks(t, "../../docs/binary-payloads.md", "json")[0], string(rig.Records(t, db)[0].Payload))
}

// installed returns a database with the default outbox.
func installed(t *testing.T) *gorm.DB {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	return db
}

// drain delivers the due emails with transport.
func drain(t *testing.T, db *gorm.DB, transport outbox.Transport) outbox.Summary {
	return outboxtest.Drain(t, db, map[string]outbox.Transport{"email": transport})
}

func scheduleReminder(tx *gorm.DB) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "email", Type: "payment_reminder", Recipient: "ana@example.com",
		IdempotencyKey: "reminder:invoice-17",
		Delay:          24 * time.Hour,
	})
	return err
}

func cancelReminder(tx *gorm.DB) error {
	_, err := outbox.Cancel(tx, outbox.Filter{IdempotencyKey: "reminder:invoice-17"})
	return err
}

func TestCancellingAClaimedReminder(t *testing.T) {
	db := installed(t)
	require.NoError(t, db.Transaction(scheduleReminder))
	rig.Exec(t, db, "UPDATE outbox SET status = 'processing', attempts = 1, lease_token = 'token', "+
		"lease_owner = 'gone', leased_until = '2020-01-01 00:00:00'")
	require.NoError(t, db.Transaction(cancelReminder))
	require.Equal(t, outbox.StatusProcessing, rig.Records(t, db)[0].Status)
	outboxtest.Elapse(t, db, 25*time.Hour)
	require.Equal(t, 1, rig.Drain(t, db, outbox.TransportFunc(rig.Accept)).Cancelled)
	require.Equal(t, outbox.StatusCancelled, rig.Records(t, db)[0].Status)
}

func TestSendingTomorrow(t *testing.T) {
	db, box := installed(t), &rig.Mailbox{}
	require.NoError(t, db.Transaction(scheduleReminder))
	require.NoError(t, db.Transaction(cancelReminder))
	require.NoError(t, db.Transaction(scheduleReminder), "the cancelled message has freed its key")

	outboxtest.Elapse(t, db, 23*time.Hour)
	require.Zero(t, drain(t, db, box).Sent)
	outboxtest.Elapse(t, db, time.Hour)
	require.Equal(t, 1, drain(t, db, box).Sent)
	require.Equal(t, outbox.StatusCancelled, rig.Records(t, db)[0].Status)
}

func TestExpiry(t *testing.T) {
	db := installed(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "login_code", Recipient: "ana@example.com",
			ExpiresAt: time.Now().Add(10 * time.Minute),
		})
		return err
	}))
	outboxtest.Elapse(t, db, 11*time.Minute)
	require.Equal(t, outbox.Summary{Claimed: 1, Expired: 1}, drain(t, db, &rig.Mailbox{}))
}

// TestRetryPeriods checks the table of docs/retries.md, with the shortest delays that jitter allows.
func TestRetryPeriods(t *testing.T) {
	for attempts, period := range map[int]time.Duration{
		9: time.Hour, outbox.DefaultMaxAttempts: 30 * time.Hour, 25: 72 * time.Hour, 45: 168 * time.Hour,
	} {
		shortest := func(attempts int) time.Duration {
			return time.Duration(float64(policy.Backoff{}.Span(attempts)) * (1 - policy.DefaultJitter))
		}
		require.GreaterOrEqual(t, shortest(attempts), period)
		require.Less(t, shortest(attempts-1), period)
	}

	db := installed(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "invoice", Recipient: "ana@example.com",
			MaxAttempts: 25, // at least three days
		})
		return err
	}))
	require.Equal(t, 25, rig.Records(t, db)[0].MaxAttempts)
}

func TestElapse(t *testing.T) {
	db := installed(t)
	rig.Enqueue(t, db, rig.Mail("welcome"))

	flaky := outboxtest.NewRecorder(outboxtest.Fail(io.EOF), outboxtest.Accept("id"))
	transports := map[string]outbox.Transport{"email": flaky}
	require.Equal(t, 1, outboxtest.Drain(t, db, transports).Retried)
	outboxtest.Elapse(t, db, time.Minute)
	require.Equal(t, 1, outboxtest.Drain(t, db, transports).Sent)
}
