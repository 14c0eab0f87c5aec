package features

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAPastedAddressGetsItsEmailUnlessItIsSuppressed(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, db.AutoMigrate(&Suppression{}))
	var sent []string
	transport, err := email.New(email.Config{
		From: "orders@shop.example",
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Offer", Text: "Hello"}, nil
		},
		Sender: email.SenderFunc(func(_ context.Context, e email.Email) (string, error) {
			sent = append(sent, e.To.Address)
			return "", nil
		}),
	})
	require.NoError(t, err)
	p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"email": {Transport: transport, Before: printedSuppression(db), Concurrency: 1},
	}})
	send := func(recipient string) []string {
		sent = nil
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Recipient: recipient})
		p.ProcessAll(t.Context())
		return sent
	}
	pasted := []string{
		"\u200fana@example.com", "ana@example.com\u200b", "\ufeff ana@example.com \u200b", "ana@example.com\u00a0",
		"Ana <\u202aana@example.com\u202c>", "\u202aAna <ana@example.com>\u202c", "Ana <ana@example.com\u00a0>",
	}

	for _, recipient := range pasted {
		require.Equal(t, []string{"ana@example.com"}, send(recipient), "%+q", recipient)
	}
	require.NoError(t, db.Create(&Suppression{Address: mailbox("Ana@example.com"), Reason: "unsubscribed"}).Error)
	for _, recipient := range pasted {
		require.Empty(t, send(recipient), "%+q", recipient)
	}
}
