package transport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const day = 24 * time.Hour

// mailu is a mail server with Mailu's limit for an account. It accepts a number of recipients in a
// moving window, and counts them whether or not their email is then sent.
type mailu struct {
	limit  int
	window time.Duration

	mu       sync.Mutex
	accepted []time.Time
	received int // by all recipients together
}

func (m *mailu) admit() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.accepted = slices.DeleteFunc(m.accepted, func(at time.Time) bool { return time.Since(at) >= m.window })
	if len(m.accepted) == m.limit {
		return false
	}
	m.accepted = append(m.accepted, time.Now())
	return true
}

func (m *mailu) serve(conn *textproto.Conn) {
	defer conn.Close()
	for reply, recipients := "220 mail.example", 0; conn.PrintfLine("%s", reply) == nil; {
		line, err := conn.ReadLine()
		if err != nil {
			return
		}
		reply = "250 ok"
		switch command, _, _ := strings.Cut(line, " "); command {
		case "MAIL":
			recipients = 0
		case "RCPT":
			if m.admit() {
				recipients++
			} else {
				reply = "450 4.2.1 <shop@example.test>: SASL login name rejected: " +
					"You are sending too many emails too fast."
			}
		case "DATA":
			_ = conn.PrintfLine("354 go on") // after an error, the next line fails too
			if _, err := conn.ReadDotBytes(); err != nil {
				return
			}
			m.mu.Lock()
			m.received += recipients
			m.mu.Unlock()
		}
	}
}

// transport sends to the server. The payload of a message is its number of copies.
func (m *mailu) transport(t *testing.T) outbox.Transport {
	sender, err := smtp.New(smtp.Config{
		Host: "mail.invalid", TLS: smtp.NoTLS,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go m.serve(textproto.NewConn(theirs))
			return ours, nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	render := func(_ context.Context, d outbox.Delivery) (email.Message, error) {
		var copies int
		_, err := fmt.Sscan(string(d.Payload), &copies)
		message := email.Message{Subject: d.Type, Text: d.Type}
		for i := range copies {
			message.Cc = append(message.Cc, fmt.Sprintf("colleague-%d@example.test", i))
		}
		return message, err
	}
	transport, err := email.New(email.Config{From: "shop@example.test", Render: render, Sender: sender})
	require.NoError(t, err)
	return transport
}

// run runs a processor that sends through the server while the test runs, in virtual time.
func (m *mailu) run(t *testing.T, poll time.Duration, test func(t *testing.T, db *gorm.DB)) {
	dsn := virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := virtual.Open(t, "sqlite", dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports:   map[string]outbox.Transport{mails: m.transport(t)},
			PollInterval: poll, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		defer (&rig.Rig{TB: t}).Start(p)()
		test(t, db)
	})
}

func withCopies(kind string, copies int) outbox.Message {
	return outbox.Message{Topic: mails, Type: kind, Recipient: "ana@example.test", Payload: copies}
}

// spread enqueues a message n times, evenly over a period.
func spread(t *testing.T, db *gorm.DB, m outbox.Message, n int, period time.Duration) {
	for range n {
		rig.Enqueue(t, db, m)
		rig.Pass(period / time.Duration(n))
	}
}

// requireAllSent requires that every email was sent in its first attempt, and to all its recipients.
func (m *mailu) requireAllSent(t *testing.T, db *gorm.DB, recipients int) {
	t.Helper()
	for _, r := range rig.Records(t, db) {
		require.Equal(t, outbox.StatusSent, r.Status, r.Type)
		require.Equal(t, 1, r.Attempts, r.Type)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	require.Equal(t, recipients, m.received)
}

// Spread over the whole day, the emails free fewer recipients in an hour than the large one needs.
func TestAnAccountAtMailusDailyLimitRecovers(t *testing.T) {
	t.Parallel()
	for _, busy := range []time.Duration{10 * time.Hour, day} {
		server := &mailu{limit: 200, window: day}
		server.run(t, 5*time.Minute, func(t *testing.T, db *gorm.DB) {
			spread(t, db, withCopies("busy day", 0), 220, busy)
			rig.Enqueue(t, db, withCopies("large", 10))
			for _, kind := range []string{"second day", "third day", "recovered"} {
				rig.Pass(day - busy)
				spread(t, db, withCopies(kind, 0), 50, busy)
			}
			server.requireAllSent(t, db, 220+11+3*50)
			for _, r := range rig.Records(t, db) {
				if r.Type == "recovered" {
					require.Less(t, r.SentAt.Sub(r.CreatedAt), time.Minute)
				}
			}
		})
	}
}

func TestABacklogWithCopiesClearsAtMailusDailyLimit(t *testing.T) {
	t.Parallel()
	server := &mailu{limit: 200, window: day}
	server.run(t, 5*time.Minute, func(t *testing.T, db *gorm.DB) {
		spread(t, db, withCopies("busy day", 0), 200, day)
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{withCopies("backlog", 2)}, 30)...)
		rig.Pass(2 * day)
		server.requireAllSent(t, db, 200+3*30)
	})
}

func TestPasswordResetsArriveAtMailusShorterLimits(t *testing.T) {
	t.Parallel()
	resets := func(t *testing.T, db *gorm.DB, validity time.Duration) {
		for range 30 {
			reset := withCopies("reset", 0)
			reset.ExpiresAt = time.Now().Add(validity)
			spread(t, db, reset, 1, 4*time.Minute)
		}
		rig.Pass(3 * time.Hour)
	}
	t.Run("minute", func(t *testing.T) {
		server := &mailu{limit: 100, window: time.Minute}
		server.run(t, time.Minute, func(t *testing.T, db *gorm.DB) {
			rig.Enqueue(t, db, slices.Repeat([]outbox.Message{withCopies("large", 10)}, 15)...)
			resets(t, db, 15*time.Minute)
			server.requireAllSent(t, db, 15*11+30)
		})
	})
	t.Run("hour", func(t *testing.T) {
		server := &mailu{limit: 100, window: time.Hour}
		server.run(t, time.Minute, func(t *testing.T, db *gorm.DB) {
			spread(t, db, withCopies("busy hour", 0), 100, time.Hour)
			rig.Enqueue(t, db, withCopies("large", 10))
			resets(t, db, 30*time.Minute)
			server.requireAllSent(t, db, 100+11+30)
		})
	})
}

func TestAnOperatorSeesAndEndsALongWaitAtMailusLimit(t *testing.T) {
	t.Parallel()
	server := &mailu{limit: 5, window: time.Minute} // the emails never fit
	server.run(t, time.Minute, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, withCopies("first", 10))
		rig.Pass(4 * time.Hour) // until the wait has outgrown the topic's holds
		second := rig.Enqueue(t, db, withCopies("second", 10))[0]
		rig.Pass(65 * time.Minute)

		why, err := outbox.Explain(db, second.ID)
		require.NoError(t, err)
		require.Contains(t, why, "for the provider's limit (rate_limited/450 4.2.1)")
		require.Contains(t, why, fmt.Sprintf(`"outbox redrive --id %d" ends the wait`, second.ID))
		stats, err := outbox.Stats(db)
		require.NoError(t, err)
		require.EqualValues(t, 2, stats[0].Limited)

		server.mu.Lock()
		server.limit = 200
		server.mu.Unlock()
		n, err := outbox.Redrive(db, outbox.RedriveOptions{
			Filter: outbox.Filter{Topic: mails, Many: true, Statuses: []outbox.Status{outbox.StatusPending}},
		})
		require.NoError(t, err)
		require.EqualValues(t, 2, n)
		rig.Pass(2 * time.Minute)
		server.requireAllSent(t, db, 2*11)
	})
}

func TestOnlyALongWaitThatUsesNoAttemptCountsAsLimited(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, kind := range []string{"limited", "limited after a failure", "limited lately", "full mailbox"} {
			rig.Enqueue(t, db, rig.Mail(kind))
		}
		limit := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
			return "", &policy.Failure{
				Category: policy.CategoryRateLimited, RetryAfter: 5 * time.Hour, RetryAlone: true,
				Unattempted: d.Type != "full mailbox",
			}
		})
		rig.Exec(t, db, "UPDATE outbox SET attempts = 2 WHERE type = 'limited after a failure'")
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{mails: limit}})
		require.NoError(t, err)
		p.ProcessOnce(t.Context())
		rig.Exec(t, db, "UPDATE outbox SET failing_since = ? WHERE type <> 'limited lately' AND failing_since IS NOT NULL",
			time.Now().UTC().Add(-2*time.Hour))

		stats, err := outbox.Stats(db)
		require.NoError(t, err)
		require.EqualValues(t, 4, stats[0].Failing)
		require.EqualValues(t, 2, stats[0].Limited)
		require.Equal(t, "rate_limited", stats[0].FailingCategory)
		for _, r := range rig.Records(t, db) {
			why, err := outbox.Explain(db, r.ID)
			require.NoError(t, err)
			require.Equal(t, r.Type != "full mailbox", strings.Contains(why, "the provider's limit"), why)
		}
	})
}
