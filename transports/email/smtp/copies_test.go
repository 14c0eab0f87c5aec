package smtp_test

import (
	"context"
	"fmt"
	netmail "net/mail"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

func TestCopies(t *testing.T) {
	server := startServer(t, false, nil)
	e := mail()
	e.Bcc = []netmail.Address{{Name: "Archive", Address: "archive@bücher.example"}}
	want := []string{"ana@example.test"}
	for i := range 50 {
		address := fmt.Sprintf("colleague-%d@example.test", i)
		e.Cc = append(e.Cc, netmail.Address{Name: "Peña, Ana", Address: address})
		want = append(want, address)
	}
	e.Cc[1].Name = strings.Repeat("x", 2000)

	_, err := plainSender(t, server.port).Send(context.Background(), e)

	require.NoError(t, err)
	got := server.got()[0]
	require.Equal(t, append(want, "archive@xn--bcher-kva.example"), got.to)
	require.NotContains(t, strings.ToLower(got.content), "archive")
	shown, err := got.message(t).Header.AddressList("Cc")
	require.NoError(t, err)
	require.Len(t, shown, 50)
	require.Equal(t, e.Cc[0], *shown[0])
	require.Equal(t, "archive@bücher.example", e.Bcc[0].Address, "the caller's list is unchanged")
}

func TestARefusedCopyIsLeftOut(t *testing.T) {
	for reply, sent := range map[string]bool{
		"550 5.1.1 no such user": true, "452 4.2.2 mailbox full": true, "421 closing": false,
		"450 4.1.2 Domain not found": true, "450 4.1.1 unverified address": true,
		"451 4.3.0 lookup failure": false, "450 4.7.1 quota exceeded": false, "550 5.4.5 daily limit": false,
		"452 Mailbox is full": true, "451 Mailbox quota exceeded": true, "450 Mailbox busy": false,
	} {
		port := startScript(t, func(s script) {
			s.say("220 mail.example")
			for _, step := range []struct{ word, reply string }{
				{"EHLO", "250 mail.example"}, {"MAIL", "250 ok"}, {"RCPT TO:<ana@", "250 ok"}, {"RCPT TO:<copy@", reply},
				{"DATA", "354 go on"}, {".\r\n", "250 queued"},
			} {
				if !s.hear(step.word) {
					return
				}
				s.say(step.reply)
				if strings.HasPrefix(step.reply, "421") {
					return
				}
			}
			s.silence()
		})
		e := mail()
		e.Cc = []netmail.Address{{Address: "copy@example.test"}}
		_, err := plainSender(t, port).Send(context.Background(), e)
		if sent {
			require.NoError(t, err, reply)
			continue
		}
		require.Equal(t, policy.Transient, policy.Classify(err), reply)
	}
}

func TestCopiesNeedUTF8(t *testing.T) {
	server := startServer(t, false, nil)
	e := mail()
	e.Bcc = []netmail.Address{{Address: "josé@example.test"}}
	_, err := plainSender(t, server.port).Send(context.Background(), e)
	f, _ := policy.AsFailure(err)
	require.Equal(t, "copy_smtputf8_missing", f.Code)
}

func TestBounceAddress(t *testing.T) {
	server := startServer(t, false, nil)
	sender := newSender(t, smtp.Config{Port: server.port, TLS: smtp.NoTLS, BounceAddress: "bounces@shop.example"})
	_, err := sender.Send(context.Background(), mail())
	require.NoError(t, err)
	require.Equal(t, "bounces@shop.example", server.got()[0].from)
	require.Contains(t, server.got()[0].message(t).Header.Get("From"), "orders@shop.example")

	for _, wrong := range []string{
		"bounces", "Shop <bounces@shop.example>", "a@shop.example> SIZE=1", "a@shop.example\r\nRSET", "josé@shop.example",
	} {
		_, err := smtp.New(smtp.Config{Host: "127.0.0.1", BounceAddress: wrong})
		require.ErrorIs(t, err, outbox.ErrInvalid, wrong)
	}
}
