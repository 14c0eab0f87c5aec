package cost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"gorm.io/gorm"
)

// world is what a call runs in.
type world struct {
	t       *testing.T
	db      *gorm.DB
	targets targets
	slow    *slowness
	plans   *planLog
}

// take returns an old record that no other call has taken: a sent, dead or scheduled one.
func (w *world) take(kind string) record {
	r := w.targets[kind][0]
	w.targets[kind] = w.targets[kind][1:]
	return r
}

// The filters that select one record.
func byID(r record) outbox.Filter        { return outbox.Filter{IDs: []int64{r.ID}} }
func byKey(r record) outbox.Filter       { return outbox.Filter{IdempotencyKey: r.IdempotencyKey} }
func byMessage(r record) outbox.Filter   { return outbox.Filter{MessageID: r.MessageID} }
func byRecipient(r record) outbox.Filter { return outbox.Filter{Recipient: r.Recipient} }

func byKeyInPeriod(r record) outbox.Filter {
	f := byKey(r)
	f.EnqueuedFrom, f.EnqueuedTo = time.Now().Add(-month), time.Now()
	return f
}

func withStatus(statuses ...outbox.Status) outbox.Filter { return outbox.Filter{Statuses: statuses} }

// The results of a call are checked, because one that finds nothing may read nothing.

func ok[T any](_ T, err error) error { return err }

func one(n int64, err error) error {
	if err == nil && n != 1 {
		return fmt.Errorf("the result is %d, not 1", n)
	}
	return err
}

func some[T any](found []T, err error) error { return yes(len(found) > 0, err) }

func yes(found bool, err error) error {
	if err == nil && !found {
		return errors.New("it found nothing")
	}
	return err
}

// inTx runs a call in a transaction of the application.
func inTx(call func(w *world, tx *gorm.DB) error) func(w *world) error {
	return func(w *world) error {
		return w.db.Transaction(func(tx *gorm.DB) error { return call(w, tx) })
	}
}

// reopen installs another plugin on the same connection.
func (w *world) reopen(p outbox.Plugin) (*gorm.DB, error) {
	db, err := gorm.Open(w.db.Dialector, &gorm.Config{Logger: w.db.Logger})
	if err != nil {
		return nil, err
	}
	return db, db.Use(p)
}

// start runs a service until the returned function is called.
func (w *world) start(run func(ctx context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(w.t.Context())
	result := make(chan error)
	go func() { result <- run(ctx) }()
	return func() error {
		synctest.Wait() // cancelling a statement would close the connection, and lose its counts
		cancel()
		return <-result
	}
}

// runFor runs a service for a while.
func (w *world) runFor(d time.Duration, run func(ctx context.Context) error) error {
	stop := w.start(run)
	time.Sleep(d)
	return stop()
}

func processorConfig(topic string) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{topic: &rig.Mailbox{}},
		Logger:     slog.New(slog.DiscardHandler), PollInterval: 20 * time.Second,
	}
}

// deliver enqueues a message, and checks that work makes a new processor send it.
func (w *world) deliver(cfg outbox.ProcessorConfig, work func(p *outbox.Processor) error) error {
	for topic := range cfg.Transports {
		rig.Enqueue(w.t, w.db, outbox.Message{Topic: topic, TenantID: "tenant-1"})
	}
	p, err := outbox.NewProcessor(w.db, cfg)
	if err == nil {
		err = work(p)
	}
	if err != nil {
		return err
	}
	totals := p.Totals()
	return yes(totals.Sent > 0 && totals.Errors == 0, nil)
}
