package encryption

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

type Reset struct{ Link string }

var PasswordReset = outbox.Define[Sealed[Reset]]("email", "password_reset")

func requestReset(tx *gorm.DB, keys Keys, address, link string) error {
	sealed, err := Seal(keys, Reset{Link: link}, address)
	if err != nil {
		return err
	}
	_, err = PasswordReset.Enqueue(tx, sealed, outbox.Message{Recipient: address})
	return err
}

func resetHandler(keys Keys, send func(address, link string) error) outbox.Handler {
	return PasswordReset.Handle(func(_ context.Context, s Sealed[Reset], d outbox.Delivery) error {
		reset, err := s.Open(keys, d)
		if err != nil {
			return err
		}
		return send(d.Recipient, reset.Link)
	})
}

func openResets(keys Keys, render email.Render) email.Render {
	return func(ctx context.Context, d outbox.Delivery) (email.Message, error) {
		if d.Type != "password_reset" {
			return render(ctx, d)
		}
		sealed, err := outbox.Decode[Sealed[json.RawMessage]](d)
		if err == nil {
			d.Payload, err = sealed.Open(keys, d)
		}
		if err != nil {
			return email.Message{}, err
		}
		return render(ctx, d)
	}
}

const ana, link = "ana@example.com", "https://shop.example/reset/7f3a"

var (
	oldKey, newKey = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)

	before  = Keys{Current: "old", ByID: map[string][]byte{"old": oldKey}}
	rotated = Keys{Current: "new", ByID: map[string][]byte{"old": oldKey, "new": newKey}}
)

func ExampleSeal() {
	sealed, _ := Seal(before, Reset{Link: link}, ana)
	fmt.Println(sealed.Open(rotated, outbox.Delivery{Recipient: ana}))
	fmt.Println(sealed.Open(rotated, outbox.Delivery{Recipient: "eve@example.com"}))
	// Output:
	// {https://shop.example/reset/7f3a} <nil>
	// {} outbox: delivery failed: payload/decrypt
}

func TestResetLinks(t *testing.T) {
	db := sqlitetest.Open(t)
	for _, keys := range []Keys{before, rotated, before} {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error { return requestReset(tx, keys, ana, link) }))
	}
	records := func() (all []outbox.Record) {
		require.NoError(t, db.Order("id").Find(&all).Error)
		return all
	}
	stored := records()
	require.NotEqual(t, stored[0].Payload, stored[2].Payload, "each has its own nonce")
	sealed, err := outbox.Decode[Sealed[Reset]](outbox.Delivery{Payload: []byte(stored[0].Payload)})
	require.NoError(t, err)
	require.NotContains(t, string(sealed.Box), "7f3a")
	require.JSONEq(t, `{"key_id": "old", "box": "`+base64.StdEncoding.EncodeToString(sealed.Box)+`"}`,
		string(stored[0].Payload))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		eve := "eve@example.com"
		_, err := outbox.Revise(tx, stored[2].ID, outbox.Revision{Recipient: &eve})
		return err
	}))

	var sent []string
	work := func(keys Keys) outbox.Summary {
		handler := resetHandler(keys, func(address, link string) error {
			sent = append(sent, address+" "+link)
			return nil
		})
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": handler}, Concurrency: 1,
			Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		return p.ProcessOnce(t.Context())
	}
	require.Equal(t, outbox.Summary{Claimed: 3, Sent: 1, Retried: 1, Rejected: 1}, work(before))
	require.Equal(t, "unknown_key", *records()[1].LastErrorCode)
	require.Equal(t, "decrypt", *records()[2].LastErrorCode)

	_, err = outbox.Redrive(db, outbox.RedriveOptions{
		Filter: outbox.Filter{Topic: "email", Statuses: []outbox.Status{outbox.StatusPending}, Many: true},
	})
	require.NoError(t, err)
	_, err = outbox.SendAgain(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{stored[0].ID}}})
	require.NoError(t, err)
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 2}, work(rotated))
	require.Equal(t, []string{ana + " " + link, ana + " " + link, ana + " " + link}, sent)
}

func TestEmailTemplates(t *testing.T) {
	files := fstest.MapFS{}
	for _, name := range []string{"password_reset", "welcome"} {
		files[name+".subject.txt"] = &fstest.MapFile{Data: []byte("Hello")}
		files[name+".txt"] = &fstest.MapFile{Data: []byte("{{.Link}}")}
	}
	templates, err := email.Templates(files)
	require.NoError(t, err)
	render := openResets(before, templates)
	sealed, err := Seal(before, Reset{Link: link}, ana)
	require.NoError(t, err)
	for name, payload := range map[string]any{"password_reset": sealed, "welcome": Reset{Link: link}} {
		d := outbox.Delivery{Type: name, Recipient: ana}
		d.Payload, err = json.Marshal(payload)
		require.NoError(t, err)
		m, err := render(t.Context(), d)
		require.NoError(t, err)
		require.Equal(t, link, m.Text)
	}
}

func TestRefusals(t *testing.T) {
	_, err := Seal(Keys{Current: "missing"}, Reset{}, ana)
	require.ErrorContains(t, err, `key "missing"`)

	sealed, err := Seal(before, Reset{Link: link}, ana)
	require.NoError(t, err)
	d := outbox.Delivery{Recipient: ana}
	_, err = Sealed[int](sealed).Open(before, d)
	require.Equal(t, &policy.Failure{Category: policy.CategoryPayload, Code: "decode"}, err)
	sealed.Box[20] ^= 1
	for _, box := range [][]byte{sealed.Box, nil} {
		_, err = Sealed[Reset]{KeyID: "old", Box: box}.Open(before, d)
		require.Equal(t, &policy.Failure{Category: policy.CategoryPayload, Code: "decrypt"}, err)
	}
}
