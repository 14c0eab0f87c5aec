package transport

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// filterFailed is the reply of Postfix if a filter, such as the one that signs emails, fails.
const filterFailed = "451 4.7.1 Service unavailable - try again later"

// deferringBodies returns a sender to a server that gives this reply to the emails for "bad" mailboxes.
func deferringBodies(t *testing.T, reply string) email.Sender {
	address := tcpServer(t, refusingBad(".", reply))
	sender, err := smtp.New(smtp.Config{
		Host: "mail.invalid", TLS: smtp.NoTLS,
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return sender
}

// touchyTopic is a topic whose breaker opens at the first failure of the provider.
func touchyTopic(t *testing.T, sender email.Sender) quietTopic {
	r := rig.New(t)
	return quietTopic{r, r.Processor(r.Open(), outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{mails: {
			Transport: emailsBy(t, sender), Concurrency: 1, Breaker: policy.Breaker{Failures: 1, Cooldown: time.Hour},
		}},
	})}
}

func TestARelayThatDefersEveryBodyOpensTheBreaker(t *testing.T) {
	q := newQuietTopic(t, ".", filterFailed)
	for i := range 6 {
		q.send(fmt.Sprint("bad", i))
	}
	q.send("good")
	require.Equal(t, 1, q.Count("recipient LIKE 'good@%' AND status = 'pending' AND attempts = 0"))
}

func TestAFallbackTakesOverFromARelayThatDefersEveryBody(t *testing.T) {
	second := email.SenderFunc(func(context.Context, email.Email) (string, error) { return "second", nil })
	q := touchyTopic(t, email.Fallback(deferringBodies(t, filterFailed), second))
	for i := range 20 {
		q.send(fmt.Sprint("bad", i))
	}
	require.Equal(t, 19, q.Count("external_id = 'second'"), "the first email may have been at fault itself")
	q.retry(1)
	require.Equal(t, 20, q.Count("external_id = 'second'"))
}

func TestUnscannableEmailsDoNotOpenTheBreaker(t *testing.T) {
	q := touchyTopic(t, deferringBodies(t, filterFailed))
	for round := range 2 { // an accepted email begins a new count
		for i := range 3 {
			q.send(fmt.Sprint("bad", round, "-", i))
		}
		q.retry(2)
		q.send("good")
	}
	require.Equal(t, 2, q.Count("status = 'sent'"))
}

func TestGreylistedBodiesDoNotOpenTheBreaker(t *testing.T) {
	for _, reply := range []string{"451 4.7.1 Try again later", "451 4.7.1 Greylisting in action"} {
		q := touchyTopic(t, deferringBodies(t, reply))
		for i := range 6 {
			q.send(fmt.Sprint("bad", i))
		}
		q.send("good")
		require.Equal(t, 1, q.Count("status = 'sent'"), reply)
	}
}
