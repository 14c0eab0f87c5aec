package transport

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

const domainNotFound = "450 4.1.2 <bad@example.test>: Recipient address rejected: Domain not found"

// refusingBad is a mail server that accepts every e-mail, unless its recipient begins with "bad".
// It then gives the refusal to the command, where "." is the end of the e-mail.
func refusingBad(command, refusal string) func(net.Conn, *bufio.Reader) {
	return func(conn net.Conn, r *bufio.Reader) {
		fmt.Fprint(conn, "220 mail.example\r\n")
		var bad, inMail bool
		for lines := bufio.NewScanner(r); lines.Scan(); {
			said, rest, _ := strings.Cut(lines.Text(), " ")
			if inMail && said != "." {
				continue
			}
			if said == "RCPT" {
				bad = strings.HasPrefix(rest, "TO:<bad")
			}
			switch inMail = said == "DATA"; {
			case bad && said == command:
				fmt.Fprint(conn, refusal+"\r\n")
			case inMail:
				fmt.Fprint(conn, "354 go on\r\n")
			default:
				fmt.Fprint(conn, "250 ok\r\n")
			}
		}
	}
}

// quietTopic is a topic whose breaker opens after three failures, and then stays open.
type quietTopic struct {
	*rig.Rig
	processor *outbox.Processor
}

func newQuietTopic(t *testing.T, command, refusal string) quietTopic {
	r := rig.New(t)
	return quietTopic{r, r.Processor(r.Open(), outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{mails: {
			Transport:   smtpAt(t, tcpServer(t, refusingBad(command, refusal))),
			Breaker:     policy.Breaker{Failures: 3, Cooldown: time.Hour},
			Concurrency: 1,
		}},
	})}
}

// send enqueues an e-mail, and makes an attempt at all that are due.
func (q quietTopic) send(mailbox string) {
	q.Enqueue(1, outbox.Message{Topic: mails, Type: "welcome", Recipient: mailbox + "@example.test"})
	q.processor.ProcessAll(q.Context())
}

func (q quietTopic) retry(times int) {
	for range times {
		// Rig.MakeDue would also reset the breaker.
		q.Exec("UPDATE outbox SET due_at = statement_timestamp() WHERE status = 'pending'")
		q.processor.ProcessAll(q.Context())
	}
}

func TestMistypedDomainsDoNotOpenTheBreaker(t *testing.T) {
	q := newQuietTopic(t, "RCPT", domainNotFound)
	q.send("bad1")
	q.send("bad2")
	q.retry(3)
	q.send("good")
	require.Equal(t, 1, q.Count("status = 'sent'"))
	require.Equal(t, 2, q.Count("status = 'pending' AND attempts = 4"))
}

// A server whose resolver is down finds no domain at all.
func TestNewEmailsWhoseDomainsAreAllUnknownOpenTheBreaker(t *testing.T) {
	q := newQuietTopic(t, "RCPT", domainNotFound)
	q.send("bad0")
	for i := range 3 {
		q.retry(1) // retries in between must not hide the outage
		q.send(fmt.Sprint("bad", i+1))
	}
	q.send("good")
	require.Equal(t, 1, q.Count("recipient LIKE 'good@%' AND status = 'pending' AND attempts = 0"))
}

func TestFullMailboxesDoNotOpenTheBreaker(t *testing.T) {
	for _, refusal := range []string{"552 5.2.2 Over quota", "550 Mailbox is full", "450 Mailbox is full"} {
		t.Run(refusal, func(t *testing.T) {
			q := newQuietTopic(t, "RCPT", refusal)
			q.send("bad1")
			q.retry(3)
			q.send("bad2")
			q.retry(3)
			q.send("good")
			require.Equal(t, 1, q.Count("status = 'sent'"))
			require.Equal(t, 2, q.Count("status = 'pending' AND last_error_category <> 'credentials'"))
		})
	}
}

func TestAMalformedHeaderDoesNotOpenTheBreaker(t *testing.T) {
	q := newQuietTopic(t, ".", "550 header syntax")
	q.send("bad")
	q.retry(3)
	q.send("good")
	require.Equal(t, 1, q.Count("status = 'sent'"))
	require.Equal(t, 1, q.Count("status = 'rejected' AND last_error_category = 'rejected' AND attempts = 1"))
}
