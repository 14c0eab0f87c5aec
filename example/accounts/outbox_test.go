package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const ada = "ada@example.com"

// fixture is the application with a provider that keeps what it accepts.
type fixture struct {
	app
	t         *testing.T
	processor *outbox.Processor
	down      bool
	sent      []email.Email
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{app: app{db: sqlitetest.OpenEmpty(t)}, t: t}
	require.NoError(t, f.db.AutoMigrate(&User{}, &LoginCode{}))
	var err error
	f.processor, err = newProcessor(f.db, "hello@shop.example", f)
	require.NoError(t, err)
	return f
}

func (f *fixture) Send(_ context.Context, e email.Email) (string, error) {
	if f.down {
		return "", errors.New("the provider is down")
	}
	f.sent = append(f.sent, e)
	return "", nil
}

func (f *fixture) deliver() outbox.Summary { return f.processor.ProcessAll(f.t.Context()) }

func enqueue(db *gorm.DB, to string, m email.Message) error {
	return db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Recipient: to, Payload: m})
		return err
	})
}

func TestALoginCodeIsRetriedQuicklyAndNeverSentLate(t *testing.T) {
	for outage, want := range map[time.Duration]int{20 * time.Second: 1, 10 * time.Minute: 0} {
		f := newFixture(t)
		require.NoError(t, f.db.Create(&User{Email: ada}).Error)
		require.NoError(t, f.requestLoginCode(t.Context(), ada))
		f.down = true
		require.Positive(t, f.deliver().Retried)

		outboxtest.Elapse(t, f.db, outage)
		f.down = false
		require.Equal(t, want, f.deliver().Sent, "after %v", outage)
	}
}

func TestLargeEmailsNeedMaxPayload(t *testing.T) {
	const row = "<tr><td>Tea</td></tr>"
	html := strings.Repeat(row, 120_000/len(row))
	pdf := email.Attachment{Name: "invoice.pdf", Content: make([]byte, 300_000)}
	f, byDefault := newFixture(t), sqlitetest.Open(t)
	for _, m := range []email.Message{
		{Subject: "Order", HTML: html},
		{Subject: "Invoice", Text: "Attached", Attachments: []email.Attachment{pdf}},
	} {
		require.ErrorIs(t, enqueue(byDefault, ada, m), outbox.ErrInvalid, m.Subject)
		require.NoError(t, enqueue(f.db, ada, m))
		require.Equal(t, 1, f.deliver().Sent)
	}
	require.Equal(t, html, f.sent[0].HTML)
	require.Equal(t, pdf.Content, f.sent[1].Files[0].Content)
}

func TestFurtherAddressesHaveTheirOwnFields(t *testing.T) {
	const luz = "luz@example.com"
	f := newFixture(t)
	m := email.Message{Subject: "Hello", Text: "Hello"}
	require.NoError(t, enqueue(f.db, ada+", "+luz, m))
	m.Headers = map[string]string{"Reply-To": luz}
	require.NoError(t, enqueue(f.db, ada, m))
	require.Equal(t, 2, f.deliver().Rejected)

	m.Headers, m.ReplyTo, m.Cc = nil, luz, []string{luz}
	require.NoError(t, enqueue(f.db, ada, m))
	require.Equal(t, 1, f.deliver().Sent)
	require.Equal(t, luz, f.sent[0].ReplyTo.Address)
	require.Equal(t, luz, f.sent[0].Cc[0].Address)
}
