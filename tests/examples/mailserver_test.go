package examples

import (
	"io"
	"log"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"
)

// closedMailbox is an address that the mail server refuses for good.
const closedMailbox = "closed@example.com"

type receivedMail struct{ To, Subject, Text string }

// mailServer is an SMTP server that keeps what it receives.
type mailServer struct {
	addr string

	mu    sync.Mutex
	mails []receivedMail
	reply func(receivedMail) error // decides the reply to an email that has been kept
}

func startMailServer(t *testing.T) *mailServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &mailServer{addr: listener.Addr().String()}
	s.onMail(func(receivedMail) error { return nil })
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) {
		return &mailSession{server: s}, nil
	}))
	server.ErrorLog = log.New(io.Discard, "", 0)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return s
}

func (s *mailServer) onMail(reply func(receivedMail) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reply = reply
}

func (s *mailServer) received() []receivedMail {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mails)
}

type mailSession struct {
	server *mailServer
	to     string
}

func (*mailSession) Mail(string, *smtp.MailOptions) error { return nil }
func (*mailSession) Reset()                               {}
func (*mailSession) Logout() error                        { return nil }

func (c *mailSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	if c.to = to; to == closedMailbox {
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: to + " is unknown"}
	}
	return nil
}

func (c *mailSession) Data(r io.Reader) error {
	message, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(quotedprintable.NewReader(message.Body))
	if err != nil {
		return err
	}
	m := receivedMail{c.to, message.Header.Get("Subject"), strings.TrimSpace(string(text))}
	c.server.mu.Lock()
	c.server.mails = append(c.server.mails, m)
	reply := c.server.reply
	c.server.mu.Unlock()
	return reply(m)
}

// newGate returns a channel, and a function that closes it, at the latest when the test ends.
func newGate(t *testing.T) (opened <-chan struct{}, open func()) {
	gate := make(chan struct{})
	open = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(open)
	return gate, open
}
