package examples

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

func TestFirstEmail(t *testing.T) {
	r := newReader(t, "email.md")
	mail := startMailServer(t)
	r.move("1025", mail.addr)
	r.follow("mkdir templates")
	for _, file := range []string{"/templates/welcome.subject.txt", "/templates/welcome.txt"} {
		require.Equal(t, read(t, "../../example/email"+file), read(t, r.dir+file))
	}
	r.build(".", "email", r.block("go", "package main"))

	require.Equal(t, "sent: 1\n", r.run("go run ."))
	require.Equal(t, []receivedMail{{"ada@example.com", "Welcome, Ada", "Hello Ada, your account is ready."}},
		mail.received())
}

// Nothing is sent, because this sender needs port 587. The tests of smtp cover STARTTLS and logins.
func TestTheSenderForAProviderIsValid(t *testing.T) {
	t.Setenv("SMTP_HOST", "smtp.provider.invalid")
	t.Setenv("SMTP_USERNAME", "shop")
	t.Setenv("SMTP_PASSWORD", "password")
	sender, err := smtp.New(smtp.Config{
		Host:     os.Getenv("SMTP_HOST"),
		Username: os.Getenv("SMTP_USERNAME"),
		Password: os.Getenv("SMTP_PASSWORD"),
	})
	require.NoError(t, err)
	require.NoError(t, sender.Close())
}

func TestAnOptionalFieldFitsOldPayloads(t *testing.T) {
	const optional = `{{with index . "coupon"}}{{.}}{{end}}`
	require.Contains(t, read(t, "../../docs/email.md"), optional)
	render, err := email.Templates(fstest.MapFS{
		"welcome.subject.txt": {Data: []byte("Welcome")}, "welcome.txt": {Data: []byte("Hello " + optional)},
	})
	require.NoError(t, err)
	for payload, text := range map[string]string{`{}`: "Hello ", `{"coupon": "TEA"}`: "Hello TEA"} {
		m, err := render(t.Context(), outbox.Delivery{Type: "welcome", Payload: []byte(payload)})
		require.NoError(t, err)
		require.Equal(t, text, m.Text)
	}
}

func TestAPasswordResetOvertakesANewsletter(t *testing.T) {
	r := rig.New(t)
	mail := startMailServer(t)
	finished, finish := newGate(t)
	mail.onMail(func(m receivedMail) error {
		if m.Subject == "news" {
			<-finished
		}
		return nil
	})
	urgent, bulk := mailTransport(t, mail), mailTransport(t, mail)
	r.Enqueue(50, outbox.Message{Topic: "newsletter", Type: "news", Recipient: "all@example.com"})
	stop := r.Start(r.Processor(r.DB, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"email":      {Transport: urgent, Concurrency: 3, Rate: policy.Rate{PerSecond: 10}},
			"newsletter": {Transport: bulk, Concurrency: 3, Rate: policy.Rate{PerSecond: 40}},
		},
	}))
	defer stop()
	defer finish()
	r.Await("the newsletter occupies its connections", func() bool { return len(mail.received()) == 3 })

	r.Enqueue(1, outbox.Message{Topic: "email", Type: "reset", Recipient: "ada@example.com"})
	r.Await("the reset arrives", func() bool {
		return slices.Contains(mail.received(), receivedMail{"ada@example.com", "reset", "Hello"})
	})
}

// mailTransport has a sender of its own, and uses the type as the subject.
func mailTransport(t *testing.T, mail *mailServer) outbox.Transport {
	port := netip.MustParseAddrPort(mail.addr).Port()
	sender, err := smtp.New(smtp.Config{Host: "127.0.0.1", Port: int(port), TLS: smtp.NoTLS})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	render := func(_ context.Context, d outbox.Delivery) (email.Message, error) {
		return email.Message{Subject: d.Type, Text: "Hello"}, nil
	}
	transport, err := email.New(email.Config{From: "shop@shop.example", Render: render, Sender: sender})
	require.NoError(t, err)
	return transport
}
