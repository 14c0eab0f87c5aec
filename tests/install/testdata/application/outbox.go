package main

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/pgwake"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

func init() {
	install = func(db *gorm.DB) { check(db.Use(outbox.Plugin{WakeUp: db.Name() == "postgres"})) }
	start = startProcessor
}

// send fails in the way that the message's type names.
func send(d outbox.Delivery) (string, error) {
	switch d.Type {
	case "retried":
		return "", errors.New("try again")
	case "rejected":
		return "", policy.Failure{Category: policy.CategoryNumber}
	case "panics":
		panic("in the transport")
	}
	return "", nil
}

// startProcessor returns once messages have been delivered and have failed. The processor runs on
// until stop is called, which finds a message in flight.
func startProcessor(db *gorm.DB) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	attempts, inFlight := make(chan struct{}, 100), make(chan struct{})
	cfg := outbox.ProcessorConfig{
		Logger: slog.New(slog.DiscardHandler), PollInterval: 50 * time.Millisecond,
		Retention: outbox.Retention{Sent: time.Hour},
		Topics: map[string]outbox.TopicConfig{
			"email": {
				Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
					attempts <- struct{}{}
					return send(d)
				}),
				DeadLetter: func(*gorm.DB, outbox.Record) error { return errors.New("rolled back") },
			},
			"slow": {Transport: outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
				close(inFlight)
				<-ctx.Done()
				return "", nil
			})},
		},
	}
	subscribed := make(chan struct{})
	if db.Name() == "postgres" {
		cfg.Listener = announcing{must(pgwake.New(db)), sync.OnceFunc(func() { close(subscribed) })}
	}
	stopped := make(chan error)
	processor := must(outbox.NewProcessor(db, cfg))
	go func() { stopped <- processor.Run(ctx) }()
	if cfg.Listener != nil {
		<-subscribed
	}
	for _, kind := range []string{"sent", "retried", "rejected", "panics"} {
		enqueue(db, outbox.Message{Topic: "email", Type: kind, OrderingKey: kind, IdempotencyKey: kind})
		<-attempts
	}
	return func() {
		enqueue(db, outbox.Message{Topic: "slow"})
		<-inFlight
		must(outbox.Stats(db))
		cancel()
		check(<-stopped)
	}
}

func enqueue(db *gorm.DB, m outbox.Message) {
	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, m)
		return err
	}))
}

// announcing is a Listener that also tells when it has subscribed.
type announcing struct {
	outbox.Listener
	subscribed func()
}

func (l announcing) Listen(ctx context.Context, channel string, heard func()) error {
	return l.Listener.Listen(ctx, channel, func() {
		l.subscribed()
		heard()
	})
}
