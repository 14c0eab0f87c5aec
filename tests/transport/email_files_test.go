package transport

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// invoicesBy sends mails of type invoice with a PDF, whose content open gives.
func invoicesBy(t testing.TB, open email.Open, sender email.Sender) outbox.Transport {
	t.Helper()
	render, err := email.Templates(fstest.MapFS{
		"invoice.subject.txt":     {Data: []byte("Invoice {{.id}}")},
		"invoice.txt":             {Data: []byte("Thank you.")},
		"invoice.attachments.txt": {Data: []byte("{{.id}}.pdf as Invoice {{.id}}.pdf")},
	})
	require.NoError(t, err)
	transport, err := email.New(
		email.Config{From: "orders@shop.example", Render: render, Open: open, Sender: sender, MaxAttachments: 1000},
	)
	require.NoError(t, err)
	return transport
}

// The attachment arrives unchanged. When the answer is lost, the repeat has the same key and the
// same bytes.
func TestAttachmentsArriveAsTheyAre(t *testing.T) {
	r, double, server := rig.New(t), newResendDouble(t), newMailDouble(t)
	pdf := []byte("%PDF\x00\xff\r\n.\r\n")
	open := email.Files(fstest.MapFS{"7.pdf": {Data: pdf}})
	r.Enqueue(
		1,
		outbox.Message{Topic: mails, Type: "invoice", Recipient: "ana@example.test", Payload: map[string]any{"id": 7}},
	)

	byResend := invoicesBy(t, open, resendSender(t, double.address()))
	double.setSlow(true)
	require.Equal(t, outbox.Summary{Claimed: 1, Retried: 1}, deliverMails(r, byResend))
	double.setSlow(false)
	require.Equal(
		t, outbox.Summary{Claimed: 1, Sent: 1}, deliverMails(r, byResend), "the provider refuses another body",
	)

	r.Enqueue(
		1,
		outbox.Message{Topic: mails, Type: "invoice", Recipient: "ana@example.test", Payload: map[string]any{"id": 7}},
	)
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, deliverMails(r, invoicesBy(t, open, server.sender(t))))
	encoded := base64.StdEncoding.EncodeToString(pdf)
	require.Contains(t, server.mails[0], encoded)
	for _, bodies := range double.requests {
		require.Contains(t, bodies[0], encoded)
		require.Equal(t, bodies[0], bodies[1])
	}
}

// A file that does not exist ends its message, and the failure names it. A file that cannot be read
// at the moment delays the message.
func TestAttachmentsThatCannotBeHad(t *testing.T) {
	r, server := rig.New(t), newMailDouble(t)
	var away atomic.Bool
	away.Store(true)
	files := email.Files(
		fstest.MapFS{"1.pdf": {Data: []byte("%PDF")}, "2.pdf": {Data: bytes.Repeat([]byte("x"), 1001)}},
	)
	transport := invoicesBy(t, func(ctx context.Context, ref string) (io.ReadCloser, string, error) {
		if away.Load() {
			return nil, "", errors.New("the store is away")
		}
		return files(ctx, ref)
	}, server.sender(t))
	for id := 1; id <= 3; id++ {
		r.Enqueue(
			1,
			outbox.Message{
				Topic: mails, Type: "invoice", Recipient: "ana@example.test", Payload: map[string]any{"id": id},
			},
		)
	}
	require.Equal(t, outbox.Summary{Claimed: 3, Retried: 3}, deliverMails(r, transport))
	away.Store(false)
	require.Equal(t, outbox.Summary{Claimed: 3, Sent: 1, Rejected: 2}, deliverMails(r, transport))
	require.Equal(t, 1, r.Count("last_error_category = 'payload' AND last_error_code = 'attachment_too_large'"))
	require.Equal(t, 1, r.Count("last_error_category = 'payload' AND last_error_code = 'attachment_missing'"))
}
