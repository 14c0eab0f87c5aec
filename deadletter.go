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
