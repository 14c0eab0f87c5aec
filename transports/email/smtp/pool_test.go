package smtp_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// dials counts the connections that a sender opens.
type dials struct {
	total, open, most atomic.Int64
}

// counted is a connection that is counted while it is open.
type counted struct {
	net.Conn
	close func()
}

func (c counted) Close() error {
	c.close()
	return c.Conn.Close()
}

func (d *dials) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	d.total.Add(1)
	for open := d.open.Add(1); ; {
		most := d.most.Load()
		if open <= most || d.most.CompareAndSwap(most, open) {
			break
		}
	}
	return counted{conn, sync.OnceFunc(func() { d.open.Add(-1) })}, nil
}

// numbered is a mail of its own recipient.
func numbered(i int) email.Email {
	e := mail()
	e.To.Address, e.ProviderKey = fmt.Sprintf("ana-%d@example.test", i), fmt.Sprint("key-", i)
	return e
}

func TestConnectionsAreReused(t *testing.T) {
	for perConnection, want := range map[int]int64{0: 1, 1: 7, 2: 4, 7: 1} {
		server, d := startServer(t, false, nil), &dials{}
		server.auth = plainAuth
		sender := newSender(t, smtp.Config{
			Port: server.port, TLSConfig: server.roots, Username: username, Password: password, MaxMails: perConnection,
			Dial: d.dial,
		})
		for i := range 7 {
			_, err := sender.Send(context.Background(), numbered(i))
			require.NoError(t, err)
		}
		require.Equal(t, want, d.total.Load(), perConnection)
		for i, l := range server.got() {
			require.Equal(t, []string{numbered(i).To.Address}, l.to)
			require.Equal(t, username, l.user)
			require.True(t, l.tls)
		}
	}
}

// A refused mail leaves nothing behind on the connection.
func TestConnectionsAreReusedAfterARefusal(t *testing.T) {
	server, d := startServer(t, false, nil), &dials{}
	sender := newSender(t, smtp.Config{Port: server.port, TLS: smtp.NoTLS, Dial: d.dial})
	for i, refuse := range []func(){
		func() { server.onMail = reply("450 4.3.0") },
		func() { server.onRcpt = reply("550 5.1.1") },
		func() { server.onData = func(net.Conn) error { return reply("554 5.6.0") } },
	} {
		server.set(refuse)
		_, err := sender.Send(context.Background(), numbered(100+i))
		require.Error(t, err)
		server.set(func() { server.onMail, server.onRcpt, server.onData = nil, nil, nil })
		_, err = sender.Send(context.Background(), numbered(i))
		require.NoError(t, err)
		got := server.got()
		require.Equal(t, []string{numbered(i).To.Address}, got[len(got)-1].to)
	}
	e := mail()
	e.To.Address = "peña@example.test" // refused here: the server knows no SMTPUTF8
	_, err := sender.Send(context.Background(), e)
	require.Error(t, err)
	_, err = sender.Send(context.Background(), mail())
	require.NoError(t, err)
	require.EqualValues(t, 1, d.total.Load())
}

// A connection that was lost while it was idle is replaced in the same attempt: nothing had been
// accepted over it.
func TestLostIdleConnectionsAreReplaced(t *testing.T) {
	answering := func(word, reply string) func(script) {
		return func(s script) {
			if word != "RSET" && s.hear("RSET") {
				s.say("250 ok")
			}
			if s.hear(word) && reply != "" {
				s.say(reply)
				s.silence()
			}
		}
	}
	for name, whenIdle := range map[string]func(script){
		"closed":           func(script) {},
		"silent":           script.silence,
		"reset":            func(s script) { _ = s.Conn.(*net.TCPConn).SetLinger(0) },
		"421 and closed":   func(s script) { s.say("421 4.4.2 idle for too long") },
		"closed at RSET":   answering("RSET", ""),
		"421 at RSET":      answering("RSET", "421 4.4.2 idle for too long"),
		"refused RSET":     answering("RSET", "502 what?"),
		"senseless RSET":   answering("RSET", "what?"),
		"RSET twice":       answering("RSET", "250 ok\r\n250 ok"),
		"closed at MAIL":   answering("MAIL", ""),
		"421 at MAIL":      answering("MAIL", "421 4.7.0 too many mails"),
		"senseless MAIL":   answering("MAIL", "what?"),
		"unasked-for word": answering("RSET", "250 ok"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var connections atomic.Int64
			port := startScript(t, func(s script) {
				if first := connections.Add(1) == 1; s.upTo(".\r\n") {
					reply := []string{"250 2.0.0 queued"}
					if first && name == "unasked-for word" {
						reply = append(reply, "250 ok") // any later, it would pass for the reply to RSET
					}
					s.say(reply...)
					if first {
						whenIdle(s)
						return
					}
					s.hear("QUIT")
				}
			})
			sender := plainSender(t, port)
			for range 2 {
				_, err := sender.Send(context.Background(), mail())
				require.NoError(t, err)
			}
			require.EqualValues(t, 2, connections.Load())
		})
	}
}

// Where the server may have taken the mail, it is not sent again in the same attempt.
func TestConnectionsLostLaterAreNotReplaced(t *testing.T) {
	for word, unknown := range map[string]bool{"RCPT": false, "DATA": false, ".\r\n": true} {
		var mails atomic.Int64
		port := startScript(t, func(s script) {
			if !s.upTo(".\r\n") {
				return
			}
			mails.Add(1)
			s.say("250 2.0.0 queued")
			for _, step := range []struct{ word, reply string }{
				{"RSET", "250 ok"}, {"MAIL", "250 ok"}, {"RCPT", "250 ok"}, {"DATA", "354 go on"}, {".\r\n", "250 ok"},
			} {
				if !s.hear(step.word) || step.word == word {
					return
				}
				s.say(step.reply)
			}
		})
		sender := plainSender(t, port)
		_, err := sender.Send(context.Background(), mail())
		require.NoError(t, err)
		_, err = sender.Send(context.Background(), mail())
		requireFailure(t, err, policy.Transient, policy.Failure{
			Category: policy.CategoryNetwork, Code: "connection_lost", OutcomeUnknown: unknown,
		})
		require.EqualValues(t, 1, mails.Load())
	}
}

// What was interrupted in the middle is not handed to the next mail.
func TestInterruptedConnectionsAreClosed(t *testing.T) {
	for _, word := range []string{"MAIL", "RCPT", "DATA", ".\r\n"} {
		var connections atomic.Int64
		ctx, cancel := context.WithCancel(context.Background())
		port := startScript(t, func(s script) {
			if connections.Add(1) > 1 {
				if s.upTo(".\r\n") {
					s.say("250 2.0.0 queued")
					s.hear("QUIT")
				}
				return
			}
			if s.upTo(word) {
				cancel()
				s.silence()
			}
		})
		sender := plainSender(t, port)
		_, err := sender.Send(ctx, mail())
		requireFailure(t, err, policy.Transient, policy.Failure{
			Category: policy.CategoryTimeout, Code: "canceled", OutcomeUnknown: word == ".\r\n",
		})
		_, err = sender.Send(context.Background(), mail())
		require.NoError(t, err)
		require.EqualValues(t, 2, connections.Load())
	}
}

func TestMaxConns(t *testing.T) {
	const n, conns = 60, 3
	server, d := startServer(t, false, nil), &dials{}
	sender := newSender(t, smtp.Config{Port: server.port, TLS: smtp.NoTLS, MaxConns: conns, MaxMails: 5, Dial: d.dial})
	var all sync.WaitGroup
	for i := range n {
		all.Add(1)
		go func() {
			defer all.Done()
			_, err := sender.Send(context.Background(), numbered(i))
			require.NoError(t, err)
		}()
	}
	all.Wait()
	require.LessOrEqual(t, d.most.Load(), int64(conns))
	require.Less(t, d.total.Load(), int64(n/2))
	seen := map[string]bool{}
	for _, l := range server.got() {
		require.Len(t, l.to, 1)
		seen[l.to[0]] = true
	}
	require.Len(t, seen, n)
	require.Len(t, server.got(), n)
}

// A mail that finds no connection free in its time has not been sent.
func TestNoConnectionFreeInTime(t *testing.T) {
	began := make(chan struct{})
	port := startScript(t, func(s script) { close(began); s.silence() })
	sender := newSender(t, smtp.Config{Port: port, TLS: smtp.NoTLS, MaxConns: 1})
	ctx, cancel := context.WithCancel(context.Background())
	held := make(chan error, 1)
	go func() {
		_, err := sender.Send(ctx, mail())
		held <- err
	}()
	<-began
	_, err := sender.Send(briefly(t), mail())
	requireFailure(
		t, err, policy.Transient, policy.Failure{Category: policy.CategoryTimeout, Code: "no_connection_free"},
	)
	f, _ := policy.AsFailure(err)
	require.True(t, f.Unattempted, "it costs the message no attempt")
	cancel()
	require.Error(t, <-held)
}

// startIdle sends one mail over a connection that then stays idle; farewell tells how the client
// leaves it.
func startIdle(t *testing.T, cfg smtp.Config) (sender *smtp.Sender, farewell <-chan string) {
	heard := make(chan string, 1)
	cfg.Port, cfg.TLS = startScript(t, func(s script) {
		if s.upTo(".\r\n") {
			s.say("250 2.0.0 queued")
			line, _ := s.Reader.ReadString('\n')
			s.say("221 bye")
			_, _ = io.Copy(io.Discard, s.Reader)
			heard <- line
		}
	}), smtp.NoTLS
	sender = newSender(t, cfg)
	_, err := sender.Send(context.Background(), mail())
	require.NoError(t, err)
	return sender, heard
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	_, farewell := startIdle(t, smtp.Config{IdleTimeout: 20 * time.Millisecond})
	require.Equal(t, "QUIT\r\n", <-farewell)
}

func TestClose(t *testing.T) {
	sender, farewell := startIdle(t, smtp.Config{})
	require.NoError(t, sender.Close())
	require.Equal(t, "QUIT\r\n", <-farewell)
	require.NoError(t, sender.Close(), "it may be closed again")
	_, err := sender.Send(context.Background(), mail())
	requireFailure(t, err, policy.Transient, policy.Failure{Category: policy.CategoryNetwork, Code: "closed"})
}

// A mail under way is finished, and its connection not kept.
func TestCloseWhileSending(t *testing.T) {
	server, d := startServer(t, false, nil), &dials{}
	sender := newSender(t, smtp.Config{Port: server.port, TLS: smtp.NoTLS, Dial: d.dial})
	server.onData = func(net.Conn) error { return sender.Close() }
	_, err := sender.Send(context.Background(), mail())
	require.NoError(t, err)
	require.Zero(t, d.open.Load())
}

// The server accepts three mails at a time, as Exchange Online does. The sender finds that out from the
// first refusals, gives those mails back and needs no pause.
func TestASenderKeepsToTheConnectionsOfTheAccount(t *testing.T) {
	const conns, allowed, mails = 10, 3, 60
	var refused atomic.Int64
	accepted := make(chan struct{}, allowed) // a refused mail must not count, even for a moment
	enough := make(chan struct{})
	server := startServer(t, false, nil)
	server.onData = func(net.Conn) error {
		select {
		case accepted <- struct{}{}:
			defer func() { <-accepted }()
		default:
			if refused.Add(1) == conns-allowed {
				close(enough)
			}
			return reply("432 4.3.2")
		}
		<-enough // the first three last until the others have been refused

		// Later mails have to overlap too, or a fourth connection would go unnoticed.
		time.Sleep(2 * time.Millisecond)
		return nil
	}
	sender := newSender(t, smtp.Config{Port: server.port, TLS: smtp.NoTLS, MaxConns: conns})
	var all sync.WaitGroup
	var sent atomic.Int64
	for i := range mails {
		all.Add(1)
		go func() {
			defer all.Done()
			for {
				_, err := sender.Send(context.Background(), numbered(i))
				if err == nil {
					sent.Add(1)
					return
				}
				if answer := policy.AnswerOf(err); answer.Provider != policy.ProviderNotAsked {
					t.Errorf("%v holds other messages or uses up an attempt", err)
					return
				}
			}
		}()
	}
	all.Wait()
	require.EqualValues(t, mails, sent.Load())
	require.EqualValues(t, conns-allowed, refused.Load(), "the limit is remembered")
}
