package transport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/textproto"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// slowServer delivers each email at once, and takes its time to confirm that.
type slowServer struct {
	takes   func(n int64) time.Duration // for the nth email
	arrived atomic.Int64
}

func (s *slowServer) serve(ctx context.Context, conn *textproto.Conn) {
	defer conn.Close()
	for reply := "220 mail.example"; conn.PrintfLine("%s", reply) == nil; reply = "250 ok" {
		if line, _ := conn.ReadLine(); line != "DATA" { // after an error, the reply fails too
			continue
		}
		_ = conn.PrintfLine("354 go on")
		if _, err := conn.ReadDotBytes(); err == nil {
			select {
			case <-time.After(s.takes(s.arrived.Add(1))):
			case <-ctx.Done():
			}
		}
	}
}

// processor returns one with the default settings, whose topics share a sender for the server.
func (s *slowServer) processor(t *testing.T, db *gorm.DB, topics int) *outbox.Processor {
	sender, err := smtp.New(smtp.Config{
		Host: "mail.invalid", TLS: smtp.NoTLS,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go s.serve(t.Context(), textproto.NewConn(theirs))
			return ours, nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = sender.Close() })
	transports := map[string]outbox.Transport{}
	for i := range topics {
		transports[fmt.Sprint(mails, i)] = emailsBy(t, sender)
	}
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: transports, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	return p
}

// deliver sends emails with the default settings, in virtual time. One is enqueued after each
// interval, and the topics share a sender. It returns when the last was sent.
func (s *slowServer) deliver(t *testing.T, emails, topics int, interval time.Duration) (took time.Duration) {
	dsn := virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := virtual.Open(t, "sqlite", dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
		p := s.processor(t, db, topics)
		defer (&rig.Rig{TB: t}).Start(p)()

		began := time.Now()
		for i := range emails {
			rig.Enqueue(t, db, outbox.Message{Topic: fmt.Sprint(mails, i%topics), Recipient: "ana@example.test"})
			rig.Pass(interval)
		}
		for rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status <> 'sent'") > 0 && time.Since(began) < time.Hour {
			rig.Pass(10 * time.Second)
		}
		for _, r := range rig.Records(t, db) {
			require.Equal(t, outbox.StatusSent, r.Status, "%d emails have arrived", s.arrived.Load())
			took = max(took, r.SentAt.Sub(began))
		}
	})
	return took
}

func TestASlowServerGetsEachEmailOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		topics          int
		takes, interval time.Duration
	}{
		{1, 40 * time.Second, 0},
		{2, 40 * time.Second, 0},
		{2, 40 * time.Second, 7 * time.Second},
		{2, 57 * time.Second, 7 * time.Second},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			server := &slowServer{takes: func(int64) time.Duration { return c.takes }}
			took := server.deliver(t, 24, c.topics, c.interval)
			require.EqualValues(t, 24, server.arrived.Load())
			require.Less(t, took, 24/smtp.DefaultMaxConns*c.takes+time.Minute, "the connections stay busy")
		})
	}
}

func TestAHealthyServerKeepsItsPaceAfterOneEmailHangs(t *testing.T) {
	t.Parallel()
	const emails, usual = 450, 500 * time.Millisecond
	server := &slowServer{takes: func(n int64) time.Duration {
		if n == 1 {
			return 59 * time.Second
		}
		return usual
	}}
	busy := (59*time.Second + emails*usual) / smtp.DefaultMaxConns
	require.Less(t, server.deliver(t, emails, 2, 0), busy+3*time.Second)
	require.EqualValues(t, emails, server.arrived.Load())
}

func TestAJobTriesEveryEmailOfASlowServer(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]time.Duration{"once": 2 * time.Second, "always": 45 * time.Second} {
		for _, emails := range []int{9, 90} {
			t.Run(fmt.Sprint(name, emails), func(t *testing.T) {
				server := &slowServer{takes: func(n int64) time.Duration {
					if n == 1 {
						return 45 * time.Second
					}
					return others
				}}
				dsn := virtual.Create(t, "sqlite")
				synctest.Test(t, func(t *testing.T) {
					db, _ := virtual.Open(t, "sqlite", dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
					for range emails {
						rig.Enqueue(t, db, outbox.Message{Topic: fmt.Sprint(mails, 0), Recipient: "ana@example.test"})
					}
					summary := server.processor(t, db, 1).ProcessAll(t.Context())
					require.Equal(t, emails, summary.Sent, summary)
					require.Empty(t, summary.Stopped)
					require.EqualValues(t, emails, server.arrived.Load())
				})
			})
		}
	}
}
