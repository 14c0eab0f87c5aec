package dashboard

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// secret is in the payloads, headers and recipients of the shop, which no page may show unasked.
const secret = "ana@example.com"

// batch is a number of equal messages.
type batch struct {
	topic, kind string
	count       int
}

// delivered are the messages of the shop that have been tried already.
var delivered = []batch{
	{"email", "order_confirmation", 60}, {"email", "password_reset", 20}, {"email", "newsletter_december", 12},
	{"email", "invoice", 3}, {"orders", "order.paid", 50}, {"orders", "order.shipped", 40},
	{"webhook", "stock.changed", 25}, {"webhook", "order.paid", 8}, {"whatsapp", "order_shipped", 30},
	{"whatsapp", "delivery_reminder", 5},
}

// waiting are the messages of the shop that are due, in flight or scheduled.
var waiting = []batch{
	{"email", "order_confirmation", 2}, {"webhook", "stock.changed", 14}, {"whatsapp", "order_shipped", 21},
	{"orders", "order.returned", 3}, {"email", "cart_reminder", 46},
}

// fault returns why the messages of a type fail, or nil.
func fault(topic, kind string) error {
	switch topic + " " + kind {
	case "email newsletter_december":
		return policy.Failure{Category: policy.CategoryTemplate, Code: "missing_variable"}
	case "email invoice":
		return policy.Failure{Category: policy.CategoryRejected, Code: "550"}
	case "whatsapp delivery_reminder":
		return policy.Failure{Category: policy.CategoryWindow, Code: "131047"}
	case "webhook order.paid":
		return policy.Failure{Category: policy.CategoryNetwork, Code: "503"}
	}
	return nil
}

// openShop fills an outbox with the messages of a shop on a bad day: a template lacks a variable, a
// webhook is down, and WhatsApp is paused. The scale multiplies the messages that have been sent.
func openShop(t testing.TB, db *gorm.DB, scale int) {
	t.Helper()
	enqueue(t, db, delivered, scale)
	transport := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		return fmt.Sprintf("msg_%d", d.ID), fault(d.Topic, d.Type)
	})
	transports := map[string]outbox.Transport{}
	for _, b := range delivered {
		transports[b.topic] = transport
	}
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: transports, Owner: "worker-1"})
	require.NoError(t, err)
	require.Empty(t, processor.ProcessAll(t.Context()).LastError)

	enqueue(t, db, waiting, 1)
	now := time.Now().UTC()
	for topic, age := range map[string]time.Duration{
		"email": 3 * time.Second, "webhook": 7 * time.Minute, "whatsapp": 24 * time.Minute,
	} {
		change(t, db, map[string]any{"due_at": now.Add(-age), "created_at": now.Add(-age)},
			"topic = ? AND status = 'pending' AND attempts = 0", topic)
	}
	change(t, db, map[string]any{"due_at": now.Add(20 * time.Hour)}, "type = 'cart_reminder'")
	change(t, db, map[string]any{"failing_since": now.Add(-7*time.Minute - 30*time.Second)}, "failing_since IS NOT NULL")
	change(t, db, map[string]any{
		"status": outbox.StatusProcessing, "attempts": 1, "lease_token": "token", "lease_owner": "worker-2",
		"leased_until": now.Add(10 * time.Minute),
	}, "type = 'order.returned'")
	whatsapp := outbox.Lane{Topic: "whatsapp"}
	require.NoError(t, outbox.Pause(db, whatsapp, outbox.PauseOptions{Note: "ana: the provider migrates"}))
}

func change(t testing.TB, db *gorm.DB, columns map[string]any, where string, args ...any) {
	t.Helper()
	require.NoError(t, db.Table("outbox").Where(where, args...).Updates(columns).Error)
}

func enqueue(t testing.TB, db *gorm.DB, batches []batch, scale int) {
	t.Helper()
	var messages []outbox.Message
	for _, b := range batches {
		if fault(b.topic, b.kind) == nil {
			b.count *= scale
		}
		for i := range b.count {
			messages = append(messages, outbox.Message{
				Topic: b.topic, Type: b.kind, TenantID: []string{"acme", "globex"}[i%2], Recipient: secret,
				Payload: map[string]any{"order": 4711 + i, "to": secret}, Headers: map[string]string{"to": secret},
				IdempotencyKey: fmt.Sprintf("%s:%s:%d:%d", b.topic, b.kind, b.count, i),
			})
		}
	}
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, messages)
		return err
	}))
}
