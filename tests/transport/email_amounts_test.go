package transport

import (
	"context"
	"encoding/json"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A database may reformat the JSON of a payload.
func TestAnInvoiceKeepsItsDecimalsInEveryDatabase(t *testing.T) {
	render, err := email.Templates(fstest.MapFS{
		"invoice.subject.txt": {Data: []byte("Invoice")},
		"invoice.txt":         {Data: []byte("{{.net}} {{.total}}{{if .due}} due{{end}}")},
	})
	require.NoError(t, err)
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		var text string
		transport, err := email.New(email.Config{
			From: "orders@shop.example", Render: render,
			Sender: email.SenderFunc(func(_ context.Context, e email.Email) (string, error) {
				text = e.Text
				return "", nil
			}),
		})
		require.NoError(t, err)
		rig.Enqueue(t, db, outbox.Message{
			Topic: mails, Type: "invoice", Recipient: "ana@example.test",
			Payload: json.RawMessage(`{"net":19.90,"total":20.00,"due":0.00}`),
		})
		require.Equal(t, 1, rig.Drain(t, db, transport).Sent)
		require.Equal(t, "19.90 20.00", text)
	})
}
