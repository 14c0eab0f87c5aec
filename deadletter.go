package outbox

import (
	"cmp"
	"context"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/deadletter"
	"gorm.io/gorm"
)

// deadLetters returns the runner of the DeadLetter functions, or nil if there are none.
func (in *installation) deadLetters(db *gorm.DB, cfg ProcessorConfig) (*deadletter.Runner, error) {
	handlers := map[string]deadletter.Handler{}
	for name, topic := range cfg.Topics {
		if topic.DeadLetter == nil {
			continue
		}
		call := func(tx *gorm.DB, id int64) error {
			var r Record
			if err := in.store.Read(tx, &r, []int64{id}); err != nil {
				return err
			}
			return in.passUndelivered(tx, r, topic.DeadLetter)
		}
		handlers[name] = deadletter.Handler{Call: call, Timeout: cmp.Or(topic.Timeout, cfg.Timeout)}
	}
	if len(handlers) == 0 {
		return nil, nil
	}
	log := cfg.Logger.With("table", in.plugin.Table)
	runner := deadletter.New(in.store, db, handlers, cfg.PollInterval, log)
	// After any other error, the first sweep registers the handlers.
	if err := runner.Register(contextOf(db)); dbconn.RefusesSchema(err) {
		return nil, check.Because(ErrNotInstalled, "DeadLetter cannot use the tables of %s: "+
			"call Migrate, and grant the privileges in docs/security.md: %w", in.plugin.Table, err)
	}
	return runner, nil
}

// handleDead calls the DeadLetter functions that are due, and adds a database error to s. While
// they run, it calls meanwhile after each poll interval.
func (p *Processor) handleDead(ctx context.Context, s *Summary, meanwhile func()) {
	if err := p.dead.Sweep(ctx, meanwhile); err != nil && ctx.Err() == nil {
		s.Errors++
		s.LastError = dbconn.ErrorCode(err)
	}
}

// maxFailedSweeps is how many sweeps with failed DeadLetter calls one ProcessAll makes. The second
// is for the messages that died during the first.
const maxFailedSweeps = 2

// deadSweeps makes the DeadLetter calls of one ProcessAll.
type deadSweeps struct {
	processor *Processor
	total     *Summary // of the ProcessAll
	begun     bool     // whether there has been a sweep
	covered   int      // total.dead() when the last sweep began
	failed    int      // the number of sweeps in which a call has failed
}

// during calls the DeadLetter functions while deliver runs, and then sweeps up the rest, calling
// deliver again if that takes long. It reports whether any call has committed.
func (s *deadSweeps) during(ctx context.Context, deliver func()) (handled bool) {
	runner := s.processor.dead
	before := runner.Handled()
	stop := runner.Start(ctx) // a backlog must not keep the functions waiting
	deliver()
	for s.needed() {
		s.sweep(ctx, deliver)
	}
	stop()
	s.total.DeadLetterErrors += runner.TakeFailed()
	return runner.Handled() > before
}

// needed reports whether to sweep. Sweeps also retry failed calls, which may always be due. So
// after the first, only messages that have died in this ProcessAll cause another. With a slow
// function that keeps failing, every sweep may last until the next message dies, so sweeps with
// failures are limited too.
func (s *deadSweeps) needed() bool {
	return !s.begun || s.covered < s.total.dead() && s.failed < maxFailedSweeps
}

func (s *deadSweeps) sweep(ctx context.Context, meanwhile func()) {
	s.begun, s.covered = true, s.total.dead()
	failedCalls := s.processor.dead.Failed()
	before := failedCalls()
	s.processor.handleDead(ctx, s.total, meanwhile)
	if failedCalls() > before {
		s.failed++
	}
}
