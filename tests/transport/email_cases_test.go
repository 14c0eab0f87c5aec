package transport

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// mailDouble is a mail server that answers as a test says, and keeps what it was told.
type mailDouble struct {
	mu      sync.Mutex
	answers map[string]string // by command; missing: yes
	said    []string          // commands in the order of their arrival
	mails   []string
	address string
}

func newMailDouble(t testing.TB) *mailDouble {
	d := &mailDouble{answers: map[string]string{}}
	d.address = tcpServer(t, d.serve)
	return d
}

func (d *mailDouble) serve(conn net.Conn, r *bufio.Reader) {
	greeting := d.answer("", "220 mail.example")
	_, _ = io.WriteString(conn, greeting+"\r\n")
	for greeting[0] == '2' {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		reply := d.hear(strings.TrimSpace(line))
		_, _ = io.WriteString(conn, reply+"\r\n")
		if strings.HasPrefix(reply, "354") {
			d.keep(r)
			_, _ = io.WriteString(conn, d.answer(".", "250 2.0.0 queued")+"\r\n")
		}
	}
}

// hear answers a command.
func (d *mailDouble) hear(line string) string {
	word, _, _ := strings.Cut(line, " ")
	d.mu.Lock()
	d.said = append(d.said, line)
	d.mu.Unlock()
	usual := map[string]string{
		"EHLO": "250-mail.example\r\n250 AUTH PLAIN", "AUTH": "235 2.7.0 ok", "DATA": "354 go on", "QUIT": "221 bye",
	}
	if reply, ok := usual[word]; ok {
		return d.answer(word, reply)
	}
	return d.answer(word, "250 ok")
}

func (d *mailDouble) answer(word, usual string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if reply, ok := d.answers[word]; ok {
		return reply
	}
	return usual
}

// keep reads a mail to its end.
func (d *mailDouble) keep(r *bufio.Reader) {
	var mail strings.Builder
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		if line == ".\r\n" {
			break
		}
		mail.WriteString(line)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mails = append(d.mails, mail.String())
}

// set answers a command from now on; an empty answer is the usual one.
func (d *mailDouble) set(command, reply string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.answers[command] = reply; reply == "" {
		delete(d.answers, command)
	}
}

// heard returns the commands that begin with a word.
func (d *mailDouble) heard(word string) (lines []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, line := range d.said {
		if strings.HasPrefix(line, word) {
			lines = append(lines, line)
		}
	}
	return lines
}

func (d *mailDouble) transport(t testing.TB) outbox.Transport {
	t.Helper()
	return emailsBy(t, d.sender(t))
}

func (d *mailDouble) sender(t testing.TB) email.Sender {
	t.Helper()
	host, port, err := net.SplitHostPort(d.address)
	require.NoError(t, err)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	sender, err := smtp.New(
		smtp.Config{Host: host, Port: number, TLS: smtp.NoTLS, Username: "shop", Password: "secret"},
	)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return sender
}

// deliverMails makes one round, after all messages have become due.
func deliverMails(r *rig.Rig, transport outbox.Transport) outbox.Summary {
	r.Helper()
	r.MakeDue()
	return rig.Counts(r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{mails: transport}, Timeout: 2 * time.Second, Lease: 30 * time.Second,
	}).ProcessOnce(context.Background()))
}

// together lets n attempts begin before any of them goes on. A throttling response holds the topic,
// and the processor would otherwise release the messages that it has not begun.
func together(n int64, transport outbox.Transport) outbox.Transport {
	var begun atomic.Int64
	all := make(chan struct{})
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		if begun.Add(1) == n {
			close(all)
		}
		select {
		case <-all:
		case <-ctx.Done():
		}
		return transport.Send(ctx, d)
	})
}

// The provider refuses the account, or its quota is used up, for an hour. Every message waits, none
// is rejected, and all are sent afterwards.
func TestFaultsOfTheAccountEndNoMessage(t *testing.T) {
	const n = 5
	for _, c := range []struct {
		command, reply string
		category       policy.Category
		wait           time.Duration
	}{
		{"AUTH", "535 5.7.8 bad password", policy.CategoryCredentials, time.Minute},
		{"AUTH", "534 5.7.9 app password needed", policy.CategoryCredentials, time.Minute},
		{"MAIL", "530 5.7.0 log in first", policy.CategoryCredentials, time.Minute},
		{"MAIL", "550 5.7.60 no permission to send as this sender", policy.CategoryCredentials, time.Minute},
		{"RCPT", "554 Relay access denied", policy.CategoryCredentials, time.Minute},
		{"RCPT", "550 5.4.5 Daily user sending limit exceeded", policy.CategoryRateLimited, time.Hour},
		{".", "454 Throttling failure: Maximum sending rate exceeded.", policy.CategoryRateLimited, time.Minute},
		{"", "421 4.7.0 Try again later, closing connection.", policy.CategoryRateLimited, 5 * time.Minute},
	} {
		t.Run(c.command+" "+c.reply, func(t *testing.T) {
			r, double := rig.New(t), newMailDouble(t)
			transport := double.transport(t)
			r.Enqueue(n, outbox.Message{Topic: mails, Type: "welcome", Recipient: "ana@example.test", Payload: 1})
			double.set(c.command, c.reply)
			require.Equal(t, outbox.Summary{Claimed: n, Retried: n}, deliverMails(r, together(n, transport)))
			for _, record := range r.Records() {
				require.Equal(t, string(c.category), *record.LastErrorCategory)
				require.Equal(t, outbox.StatusPending, record.Status)
				require.Greater(t, time.Until(record.DueAt), c.wait-10*time.Second)
			}
			double.set(c.command, "")
			require.Equal(t, outbox.Summary{Claimed: n, Sent: n}, deliverMails(r, transport))
		})
	}
}

func TestFaultsOfTheResendAccountEndNoMessage(t *testing.T) {
	for _, c := range []struct {
		status int
		name   string
	}{
		{401, "missing_api_key"}, {403, "invalid_api_key"}, {403, "validation_error"}, {404, "not_found"},
		{429, "daily_quota_exceeded"}, {429, "monthly_quota_exceeded"}, {422, "invalid_from_address"},
	} {
		t.Run(c.name+strconv.Itoa(c.status), func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(3, outbox.Message{Topic: mails, Type: "welcome", Recipient: "ana@example.test", Payload: 1})
			body := `{"name":"` + c.name + `"}`
			double := tcpServer(t, func(conn net.Conn, reader *bufio.Reader) {
				if _, err := http.ReadRequest(reader); err != nil {
					return
				}
				_, _ = io.WriteString(conn,
					"HTTP/1.1 "+strconv.Itoa(c.status)+" no\r\nConnection: close\r\nContent-Length: "+
						strconv.Itoa(len(body))+"\r\n\r\n"+body)
			})
			require.Equal(t, outbox.Summary{Claimed: 3, Retried: 3}, deliverMails(r, resendAt(t, double)))
			for _, record := range r.Records() {
				require.Equal(t, c.name, *record.LastErrorCode)
				require.Greater(t, time.Until(record.DueAt), 50*time.Second)
			}
			require.Equal(
				t, outbox.Summary{Claimed: 3, Sent: 3}, deliverMails(r, resendAt(t, newResendDouble(t).address())),
			)
		})
	}
}

// The recipient's domain goes over the wire in ASCII, the long subject folded, and the message is
// sent.
func TestInternationalDomainsAndLongSubjectsAreSent(t *testing.T) {
	r, double := rig.New(t), newMailDouble(t)
	long := strings.Repeat("x", 2000)
	r.Enqueue(1, outbox.Message{Topic: mails, Type: long[:190], Recipient: "Jürgen <ok@bücher.test>", Payload: long})
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, deliverMails(r, double.transport(t)))
	require.Equal(t, []string{"RCPT TO:<ok@xn--bcher-kva.test>"}, double.heard("RCPT"))
	for _, line := range strings.Split(double.mails[0], "\r\n") {
		require.LessOrEqual(t, len(line), 998)
		require.NotRegexp(t, `[\x80-\xff]`, line)
	}
}

// A server without SMTPUTF8 cannot take the address, and the failure says so. Other messages are
// sent.
func TestALocalPartThatTheServerCannotTakeIsNamed(t *testing.T) {
	r, double := rig.New(t), newMailDouble(t)
	r.Enqueue(1, outbox.Message{Topic: mails, Type: "welcome", Recipient: "peña@example.test", Payload: 1})
	r.Enqueue(1, outbox.Message{Topic: mails, Type: "welcome", Recipient: "ana@example.test", Payload: 1})
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 1, Rejected: 1}, deliverMails(r, double.transport(t)))
	require.Equal(
		t, 1,
		r.Count("status = 'rejected' AND last_error_category = 'number' AND last_error_code = 'smtputf8_missing'"),
	)
}
