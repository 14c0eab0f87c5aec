package transport

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// healthy is a provider that accepts every message at once, and confirms it after two seconds.
type healthy struct {
	mu       sync.Mutex
	received []string // the recipients
}

func (h *healthy) accept(ctx context.Context, recipients ...string) error {
	h.mu.Lock()
	h.received = append(h.received, recipients...)
	h.mu.Unlock()
	select {
	case <-time.After(2 * time.Second):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (h *healthy) recipients() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.received)
}

func (h *healthy) limited(t *testing.T) outbox.Transport {
	limited, err := outbox.Limit(outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		return "", h.accept(ctx, d.Recipient)
	}), 1.5)
	require.NoError(t, err)
	return limited
}

func (h *healthy) bySMTP(t *testing.T) outbox.Transport { return emailsBy(t, h.smtpSender(t)) }

func (h *healthy) smtpSender(t *testing.T) *smtp.Sender {
	sender, err := smtp.New(smtp.Config{
		Host: "mail.invalid", TLS: smtp.NoTLS,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go h.serveSMTP(t.Context(), server)
			return client, nil
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return sender
}

func (h *healthy) serveSMTP(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	fmt.Fprint(conn, "220 mail.example\r\n")
	var to string
	inMail := false
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		switch line := lines.Text(); {
		case inMail && line != ".":
			continue
		case inMail:
			inMail = false
			_ = h.accept(ctx, to) // it fails only when the test has ended
		case line == "DATA":
			inMail = true
			fmt.Fprint(conn, "354 go on\r\n")
			continue
		case strings.HasPrefix(line, "RCPT TO:"):
			to = strings.Trim(strings.TrimPrefix(line, "RCPT TO:"), "<>")
		}
		fmt.Fprint(conn, "250 ok\r\n")
	}
}

// RoundTrip is a Resend that accepts only single emails.
func (h *healthy) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	var mail struct{ To string }
	if err := json.NewDecoder(r.Body).Decode(&mail); err != nil {
		return nil, err
	}
	if err := h.accept(r.Context(), strings.Trim(mail.To, "<>")); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"id":"1"}`)), Request: r}, nil
}

func (h *healthy) byResend(t *testing.T, attachments ...email.Attachment) outbox.Transport {
	sender, err := resend.New(resend.Config{
		APIKey: "re_test", BaseURL: "https://resend.invalid", Client: &http.Client{Transport: h},
	})
	require.NoError(t, err)
	transport, err := email.New(email.Config{
		From: "orders@shop.example", Sender: sender,
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Invoice", Text: "Hello", Attachments: attachments}, nil
		},
	})
	require.NoError(t, err)
	return transport
}

// divided takes batches, but refuses those with more than two messages, so that they are halved.
func (h *healthy) divided(t *testing.T) outbox.Transport {
	transport, err := outbox.Batch(outbox.BatchConfig{Size: backlog},
		func(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			if len(ds) > 2 {
				return nil, &policy.Failure{Category: policy.CategoryRejected, Code: "too_large"}
			}
			var recipients []string
			for _, d := range ds {
				recipients = append(recipients, d.Recipient)
			}
			return make([]outbox.BatchResult, len(ds)), h.accept(ctx, recipients...)
		})
	require.NoError(t, err)
	return transport
}

// backlog is a number of messages that a processor takes at once, and that none of the queues can
// send within seven seconds.
const backlog = 20

var queues = map[string]func(*healthy, *testing.T) outbox.Transport{
	"Limit":                 (*healthy).limited,
	"the pool of SMTP":      (*healthy).bySMTP,
	"the halves of a batch": (*healthy).divided,
	"SMTP behind a Limit": func(h *healthy, t *testing.T) outbox.Transport {
		limited, err := outbox.Limit(h.bySMTP(t), 100)
		require.NoError(t, err)
		return limited
	},
	"a batch with attachments": func(h *healthy, t *testing.T) outbox.Transport {
		return h.byResend(t, email.Attachment{Name: "invoice.txt", Content: []byte("42")})
	},
}

// enqueueBacklog returns the recipients of messages that have one attempt each.
func enqueueBacklog(t *testing.T, r *rig.Rig) (recipients []string) {
	var ms []outbox.Message
	for i := range backlog {
		recipients = append(recipients, fmt.Sprintf("ana%d@example.test", i))
		ms = append(ms, outbox.Message{Topic: mails, Type: "invoice", Recipient: recipients[i], MaxAttempts: 1})
	}
	rig.Enqueue(t, r.DB, ms...)
	return recipients
}

// runBriefly runs a processor, and stops it while its first calls are in flight.
func runBriefly(t *testing.T, r *rig.Rig, transport outbox.Transport, stopTimeout time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.NoError(t, r.Processor(r.DB, outbox.ProcessorConfig{
		StopTimeout: stopTimeout, BatchSize: backlog, Timeout: 5 * time.Minute, Lease: 20 * time.Minute,
		Transports: map[string]outbox.Transport{mails: transport},
	}).Run(ctx))
}

func TestAStopHandsBackWhatWaitsInATransport(t *testing.T) {
	for name, open := range queues {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				recipients := enqueueBacklog(t, r)
				h := &healthy{}
				transport := open(h, t)

				for sent := 0; sent < backlog; r.MakeDue() {
					runBriefly(t, r, transport, 7*time.Second)

					before := sent
					sent = r.Count("status = 'sent'")
					require.Equal(t, backlog-sent, r.Count("status = 'pending' AND attempts = 0"))
					require.Greater(t, sent, before, "even a short run sends something")
					require.LessOrEqual(t, sent-before, smtp.DefaultMaxConns, "no call starts after the stop")
				}
				require.ElementsMatch(t, recipients, h.recipients())
			})
		})
	}
}

func TestWithoutStopTimeoutATransportSendsWhatWaitsInIt(t *testing.T) {
	for name, open := range queues {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				recipients := enqueueBacklog(t, r)
				h := &healthy{}
				runBriefly(t, r, open(h, t), 0)
				require.Equal(t, backlog, r.Count("status = 'sent'"))
				require.ElementsMatch(t, recipients, h.recipients())
			})
		})
	}
}

// Handing back one call of such a message would repeat the others.
func TestAStopLetsATransportMakeAllItsCalls(t *testing.T) {
	for _, name := range []string{"Limit", "the pool of SMTP", "SMTP behind a Limit"} {
		for _, atOnce := range []int{1, 2, 4} { // the pool has room for three
			t.Run(fmt.Sprint(name, ", ", atOnce, " at once"), func(t *testing.T) {
				t.Parallel()
				rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
					const calls = 4
					enqueueBacklog(t, r)
					h := &healthy{}

					runBriefly(t, r, repeating(queues[name](h, t), calls/atOnce, atOnce), 2*time.Minute)

					sent := r.Count("status = 'sent'")
					require.Positive(t, sent)
					require.Len(t, h.recipients(), calls*sent)
					require.Equal(t, backlog-sent, r.Count("status = 'pending' AND attempts = 0"))
				})
			})
		}
	}
}

// repeating returns a transport that makes several rounds of concurrent calls for each message.
func repeating(transport outbox.Transport, rounds, atOnce int) outbox.Transport {
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		errs := make([]error, atOnce)
		for range rounds {
			var calls sync.WaitGroup
			for i := range errs {
				calls.Go(func() { _, errs[i] = transport.Send(ctx, d) })
			}
			calls.Wait()
			if err := errors.Join(errs...); err != nil {
				return "", err
			}
		}
		return "", nil
	})
}
