package smtp_test

import (
	"bufio"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const attempt = 8 * time.Second

// piped returns a sender whose server runs in memory, so that it can use virtual time.
func piped(t *testing.T, cfg smtp.Config, handle func(script)) *smtp.Sender {
	cfg.Host, cfg.TLS = "localhost", smtp.NoTLS
	cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		if handle == nil {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		client, server := net.Pipe()
		if cfg.MaxMails == 1 { // as a tunnel does that runs for the context of its Dial
			context.AfterFunc(ctx, func() { _ = client.Close() })
		}
		go func() {
			defer server.Close()
			handle(script{server, bufio.NewReader(server)})
		}()
		return client, nil
	}
	sender, err := smtp.New(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return sender
}

// spare is a second sender that counts its emails.
type spare struct{ atomic.Int32 }

func (s *spare) Send(ctx context.Context, _ email.Email) (string, error) {
	s.Add(1)
	return "spare", ctx.Err()
}

func sendInTime(sender email.Sender, e email.Email) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), attempt)
	defer cancel()
	return sender.Send(ctx, e)
}

func TestASilentServerLeavesHalfTheAttemptForTheFallback(t *testing.T) {
	for name, handle := range map[string]func(script){
		"connecting": nil,
		"greeting":   script.silence,
		"login": func(s script) {
			s.say("220 mail.example")
			s.hear("EHLO")
			s.say("250-mail.example", "250 AUTH PLAIN")
			s.silence()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var second spare
				sender := email.Fallback(
					piped(t, smtp.Config{Username: username, Password: password}, handle), &second)
				const emails = 4 * smtp.DefaultMaxConns
				var senders sync.WaitGroup
				for range emails {
					senders.Go(func() {
						began := time.Now()
						_, err := sendInTime(sender, mail())
						assert.NoError(t, err)
						assert.Equal(t, attempt/2, time.Since(began))
					})
				}
				senders.Wait()
				require.EqualValues(t, emails, second.Load())
			})
		})
	}
}

// The slot of the only connection becomes free after half of the waiting email's time.
func TestOnlyASilentServerPassesWaitingEmailsToTheFallback(t *testing.T) {
	for _, silent := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var second spare
			first := piped(t, smtp.Config{MaxConns: 1}, func(s script) {
				if !silent && s.upTo(end) {
					time.Sleep(attempt * 3 / 4)
					s.say("250 ok")
					s.hear("QUIT")
				} else {
					s.silence()
				}
			})
			sender := email.Fallback(first, &second)
			var earlier sync.WaitGroup
			defer earlier.Wait()
			earlier.Go(func() { _, _ = sendInTime(sender, mail()) })
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), attempt*7/8)
			defer cancel()
			id, err := sender.Send(ctx, mail())
			if silent {
				require.Equal(t, "spare", id)
				require.NoError(t, err)
			} else {
				require.Equal(t, "no_connection_free", policy.FailureOf(err).Code)
			}
		})
	}
}

// The only connection becomes free just before half of the waiting email's time has passed.
func TestABusyServerDoesNotCountAsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var second spare
		sender := email.Fallback(piped(t, smtp.Config{MaxConns: 1}, func(s script) {
			time.Sleep(attempt / 8)
			if s.upTo(end) {
				time.Sleep(attempt * 5 / 16) // the second email is then ready after more than half
				s.say("250 ok")
			}
		}), &second)
		var senders sync.WaitGroup
		for range 2 {
			senders.Go(func() {
				_, err := sendInTime(sender, mail())
				assert.NoError(t, err)
			})
		}
		senders.Wait()
		require.Zero(t, second.Load())
	})
}

func TestAReusedConnectionThatGoesSilentLeavesTimeForTheFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var second spare
		sender := email.Fallback(piped(t, smtp.Config{}, func(s script) {
			if s.upTo(end) {
				s.say("250 ok")
				s.silence()
			}
		}), &second)
		for sent := range 2 {
			_, err := sendInTime(sender, mail())
			require.NoError(t, err)
			require.EqualValues(t, sent, second.Load())
		}
	})
}

func TestASlowServerKeepsTheWholeAttempt(t *testing.T) {
	unknown := mail()
	unknown.UnknownSince = time.Now()
	for name, c := range map[string]struct {
		greeting, upload time.Duration
		fallback         bool
		email            email.Email
	}{
		"without a fallback":       {greeting: attempt * 3 / 4, email: mail()},
		"after an unknown outcome": {greeting: attempt * 3 / 4, fallback: true, email: unknown},
		"for the upload":           {upload: attempt * 3 / 4, fallback: true, email: mail()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var second spare
				var sender email.Sender = piped(t, smtp.Config{MaxMails: 1}, func(s script) {
					time.Sleep(c.greeting)
					if s.upTo(end) {
						time.Sleep(c.upload)
						s.say("250 ok")
						s.hear("QUIT")
					}
				})
				if c.fallback {
					sender = email.Fallback(sender, &second)
				}
				_, err := sendInTime(sender, c.email)
				require.NoError(t, err)
				require.Zero(t, second.Load())
			})
		})
	}
}

func TestARetryLeavesAServerThatFindsNoDomain(t *testing.T) {
	server := startServer(t, false, nil)
	server.set(func() { server.onRcpt = reply("450 4.1.2") })
	sender := email.Fallback(plainSender(t, server.port), &spare{})
	_, err := sender.Send(t.Context(), numbered(0))
	require.Error(t, err, "one reply may be due to the recipient")
	retry := numbered(1)
	retry.Attempt = 2
	id, err := sender.Send(t.Context(), retry)
	require.NoError(t, err)
	require.Equal(t, "spare", id)
}

// sendAtOnce sends several emails at the same time, and counts them by their ID and how long they
// took.
func sendAtOnce(t *testing.T, sender email.Sender, emails int) map[string]int {
	var mu sync.Mutex
	var senders sync.WaitGroup
	counts := map[string]int{}
	for range emails {
		senders.Go(func() {
			began := time.Now()
			id, err := sendInTime(sender, mail())
			assert.NoError(t, err)
			if id != "spare" {
				id = "first"
			}
			mu.Lock()
			defer mu.Unlock()
			counts[id+" after "+time.Since(began).String()]++
		})
	}
	senders.Wait()
	return counts
}

func TestOneEmailAtATimeProbesASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		var second spare
		sender := email.Fallback(piped(t, smtp.Config{}, func(s script) {
			if !repaired.Load() {
				s.silence()
			} else if s.upTo(end) {
				s.say("250 ok")
			}
		}), &second)
		require.Equal(t, map[string]int{"spare after 4s": 1}, sendAtOnce(t, sender, 1))
		probed := map[string]int{"spare after 4s": 1, "spare after 0s": 9}
		require.Equal(t, probed, sendAtOnce(t, sender, 10))

		var probe sync.WaitGroup
		probe.Go(func() { sendAtOnce(t, sender, 1) })
		synctest.Wait()
		unknown := mail()
		unknown.UnknownSince = time.Now()
		_, err := sendInTime(sender, unknown)
		probe.Wait()
		require.Equal(t, policy.CategoryTimeout, policy.FailureOf(err).Category)
		require.Equal(t, attempt, time.Since(unknown.UnknownSince), "it waits for the first server")
		require.EqualValues(t, 12, second.Load(), "and does not go to the second")
		require.Equal(t, probed, sendAtOnce(t, sender, 10), "the server still counts as silent")

		repaired.Store(true)
		require.Equal(t, map[string]int{"first after 0s": 1}, sendAtOnce(t, sender, 1))
		require.Equal(t, map[string]int{"first after 0s": 10}, sendAtOnce(t, sender, 10))
	})
}
