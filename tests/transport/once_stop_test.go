package transport

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

// runAndStop runs a processor with AtMostOnce, and begins to stop it after the given time.
func runAndStop(r *rig.Rig, topic outbox.TopicConfig, after, stopTimeout time.Duration) {
	ctx, cancel := context.WithTimeout(r.Context(), after)
	defer cancel()
	topic.AtMostOnce = true
	require.NoError(r, r.Processor(r.DB, outbox.ProcessorConfig{
		StopTimeout: stopTimeout, BatchSize: backlog, Timeout: 5 * time.Minute, Lease: 20 * time.Minute,
		Topics: map[string]outbox.TopicConfig{mails: topic},
	}).Run(ctx))
}

func withLimit(t *testing.T, next outbox.Transport, perSecond float64) outbox.Transport {
	limited, err := outbox.Limit(next, perSecond)
	require.NoError(t, err)
	return limited
}

func withMux(t *testing.T, h outbox.Handler) outbox.Transport {
	mux, err := outbox.Mux(h)
	require.NoError(t, err)
	return mux
}

var unreachable = email.SenderFunc(func(context.Context, email.Email) (string, error) {
	return "", policy.Failure{Category: policy.CategoryNetwork}
})

// ownCode is what an application does around the call of a transport or a sender.
type ownCode func(ctx context.Context, recipient string, call func() (string, error)) (string, error)

func (own ownCode) transport(next outbox.Transport) outbox.Transport {
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		return own(ctx, d.Recipient, func() (string, error) { return next.Send(ctx, d) })
	})
}

// embedding is an application's sender that has all the methods of ours.
type embedding struct {
	*smtp.Sender
	own ownCode
}

func (s embedding) Send(ctx context.Context, e email.Email) (string, error) {
	return s.own(ctx, e.To.Address, func() (string, error) { return s.Sender.Send(ctx, e) })
}

// placesOfOwnCode put the application's code in front of one of our queues.
var placesOfOwnCode = map[string]func(*testing.T, *healthy, ownCode) outbox.Transport{
	"a transport": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return own.transport(h.bySMTP(t))
	},
	"around a Limit": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return own.transport(h.limited(t))
	},
	"inside a Limit": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return withLimit(t, own.transport(h.bySMTP(t)), 100)
	},
	"a handler": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return outbox.Fallback(own.transport(h.bySMTP(t)))
	},
	"the fallback of a Mux": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return withMux(t, outbox.Fallback(own.transport(h.bySMTP(t))))
	},
	"a typed handler of a Mux": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		next := own.transport(h.bySMTP(t))
		return withMux(t, outbox.Define[any](mails, "invoice").Handle(
			func(ctx context.Context, _ any, d outbox.Delivery) error {
				_, err := next.Send(ctx, d)
				return err
			}))
	},
	"a sender": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return emailsBy(t, &embedding{h.smtpSender(t), own})
	},
	"a first sender": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return emailsBy(t, email.Fallback(embedding{h.smtpSender(t), own}, unreachable))
	},
	"a second sender": func(t *testing.T, h *healthy, own ownCode) outbox.Transport {
		return emailsBy(t, email.Fallback(unreachable, email.SenderFunc(embedding{h.smtpSender(t), own}.Send)))
	},
}

// textFirst sends a text before it makes the call.
func textFirst(texts *healthy) ownCode {
	return func(ctx context.Context, to string, call func() (string, error)) (string, error) {
		if err := texts.accept(ctx, to); err != nil {
			return "", err
		}
		return call()
	}
}

// flatten keeps only the text of the call's error.
func flatten(_ context.Context, _ string, call func() (string, error)) (string, error) {
	if _, err := call(); err != nil {
		return "", fmt.Errorf("send: %v", err)
	}
	return "", nil
}

func TestWithAtMostOnceNothingIsHandedBackThroughOwnCode(t *testing.T) {
	for name, open := range placesOfOwnCode {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				texts := &healthy{}
				for _, own := range []ownCode{textFirst(texts), flatten} {
					recipients, h := enqueueBacklog(t, r), &healthy{}
					topic := outbox.TopicConfig{Transport: open(t, h, own)}
					for range 2 {
						runAndStop(r, topic, time.Second, 27*time.Second)
						r.MakeDue()
					}
					require.ElementsMatch(t, recipients, texts.recipients())
					require.ElementsMatch(t, recipients, h.recipients())
					require.Zero(t, r.Count("status <> 'sent'"))
				}
			})
		})
	}
}

// requireGentleStops delivers a backlog in short runs, none of which may cut off a call.
func requireGentleStops(t *testing.T, name string, concurrency int, open func(*healthy, *testing.T) outbox.Transport) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
			recipients, h := enqueueBacklog(t, r), &healthy{}
			topic := outbox.TopicConfig{Transport: open(h, t), Concurrency: concurrency}
			for sent := 0; sent < backlog; r.MakeDue() {
				runAndStop(r, topic, time.Second, 7*time.Second)
				before := sent
				sent = r.Count("status = 'sent'")
				require.Greater(t, sent, before)
				require.Equal(t, backlog-sent, r.Count("status = 'pending' AND attempts = 0"))
			}
			require.ElementsMatch(t, recipients, h.recipients())
		})
	})
}

func TestWithAtMostOnceAStopCutsOffNoCallOfOurQueues(t *testing.T) {
	for name, open := range queues {
		requireGentleStops(t, name, 0, open)
	}
	requireGentleStops(t, "a Mux and two Fallbacks", 0, func(h *healthy, t *testing.T) outbox.Transport {
		sender := email.Fallback(unreachable, email.Fallback(h.smtpSender(t), unreachable))
		return withMux(t, outbox.Fallback(emailsBy(t, sender)))
	})
	requireGentleStops(t, "own code with a sender for each connection", smtp.DefaultMaxConns,
		func(h *healthy, t *testing.T) outbox.Transport { return ownCode(flatten).transport(h.bySMTP(t)) })
}

func TestACallBehindOwnCodeKeepsALaterQueueFromHandingBack(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		recipients, h := enqueueBacklog(t, r), &healthy{}
		first, second := emailsBy(t, embedding{h.smtpSender(t), flatten}), (&healthy{}).limited(t)
		both, err := outbox.Batch(outbox.BatchConfig{Size: 1},
			func(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
				_, err := first.Send(ctx, ds[0])
				if err == nil {
					_, err = second.Send(ctx, ds[0])
				}
				return make([]outbox.BatchResult, 1), err
			})
		require.NoError(t, err)
		runAndStop(r, outbox.TopicConfig{Transport: both}, time.Second, 27*time.Second)
		require.Equal(t, backlog, r.Count("status = 'sent'"))
		require.ElementsMatch(t, recipients, h.recipients())
	})
}
