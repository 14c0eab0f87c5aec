// Package deadletter passes the records that were rejected, failed or expired to the handlers of
// their topics.
//
// It finds them in the index of dead records, because a record can also die in a claim, or in a
// worker without handlers. The transaction of a handler marks the record, so all state is in the
// database and any number of processors can share the work.
package deadletter

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

const (
	// sweepEvery is the time between two reads of everything that may be unhandled. The reads in
	// between begin at overlap before the previous one.
	sweepEvery = time.Minute
	overlap    = 10 * time.Second
	// maxCommitDelay is the longest time that is assumed between the statement that ends a record
	// and its commit.
	maxCommitDelay = time.Hour
	// A failed handler waits for as long as the record has been dead, within these bounds.
	minRetry, maxRetry = time.Second, 10 * time.Minute
	// maxLockWait is how long the other records wait while a failed one is being postponed.
	maxLockWait = 10 * time.Second
	// statementTimeout ends the wait for a dead connection.
	statementTimeout = time.Minute
)

// Handler is the handler of one topic.
type Handler struct {
	Call    func(tx *gorm.DB, id int64) error // handles the record with this id
	Timeout time.Duration                     // of the transaction
}

// Runner calls the handlers of one processor. It is safe for concurrent use. Start, Sweep and
// Handled do nothing on a nil Runner.
type Runner struct {
	store    *store.Store
	db       *gorm.DB
	handlers map[string]Handler
	topics   []string
	poll     time.Duration
	log      *slog.Logger
	created  time.Time
	handled  atomic.Int64
}

// New returns a Runner for at least one handler. It does not access the database.
func New(
	s *store.Store, db *gorm.DB, handlers map[string]Handler, poll time.Duration, log *slog.Logger,
) *Runner {
	return &Runner{
		store: s, db: store.Fresh(db), handlers: handlers,
		topics: slices.Sorted(maps.Keys(handlers)), poll: poll, log: log, created: time.Now(),
	}
}

// Handled returns the number of calls that have committed.
func (r *Runner) Handled() int64 {
	if r == nil {
		return 0
	}
	return r.handled.Load()
}

// Register notes in the database that the topics have handlers, so that retention waits for them.
func (r *Runner) Register(ctx context.Context) error {
	err := r.query(ctx, r.store.ProbeDeadLetters)
	if err == nil {
		_, _, err = r.register(ctx)
	}
	return err
}

// register returns the stored positions and the database's time. New topics start when the Runner
// was created, even if the database was unavailable then.
func (r *Runner) register(ctx context.Context) (from store.Positions, now time.Time, err error) {
	err = r.query(ctx, func(db *gorm.DB) (err error) {
		if now, err = r.store.Clock(db, 0); err == nil {
			from, err = r.store.RegisterHandlers(db, r.topics, now.Add(-time.Since(r.created)))
		}
		return err
	})
	return from, now, err
}

func (r *Runner) query(ctx context.Context, statements func(db *gorm.DB) error) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	return statements(r.db.WithContext(ctx))
}

// Start handles records after every poll interval, until ctx ends or stop is called. stop waits for
// the running handler.
func (r *Runner) Start(ctx context.Context) (stop func()) {
	if r == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

func (r *Runner) run(ctx context.Context) {
	var from store.Positions
	var swept, warned time.Time
	for {
		select {
		case <-time.After(r.poll):
		case <-ctx.Done():
			return
		}
		var now time.Time
		var err error
		if from == nil || time.Since(swept) >= sweepEvery {
			from, now, err = r.sweep(ctx)
			swept = time.Now()
		} else {
			now, err = r.handleRecent(ctx, from)
		}
		if err != nil {
			from = nil
		}
		for topic, at := range from {
			if recent := now.Add(-overlap); recent.After(at) {
				from[topic] = recent
			}
		}
		if err != nil && ctx.Err() == nil && time.Since(warned) >= time.Minute {
			warned = time.Now()
			r.log.Warn("outbox: cannot look for dead letters; will retry",
				"error", store.ErrorCode(err))
		}
	}
}

// Sweep handles all records that are due. It returns errors of the database, and logs those of
// handlers. When ctx ends, it lets the running handler finish.
func (r *Runner) Sweep(ctx context.Context) error {
	if r == nil {
		return nil
	}
	_, _, err := r.sweep(ctx)
	return err
}

// sweep returns the positions and the time at which it began.
func (r *Runner) sweep(ctx context.Context) (from store.Positions, now time.Time, err error) {
	if from, now, err = r.register(ctx); err != nil {
		return nil, now, err
	}
	settled, err := r.handleAll(ctx, from, now)
	if err != nil {
		return nil, now, err
	}
	return from, now, r.query(ctx, func(db *gorm.DB) error {
		return r.store.AdvanceHandlers(db, r.topics, settled)
	})
}

// handleRecent returns the time at which it began.
func (r *Runner) handleRecent(
	ctx context.Context, from store.Positions,
) (now time.Time, err error) {
	err = r.query(ctx, func(db *gorm.DB) (err error) {
		now, err = r.store.Clock(db, 0)
		return err
	})
	if err == nil {
		_, err = r.handleAll(ctx, from, now)
	}
	return now, err
}

// handleAll handles the due records from the positions on. It returns the time before which none of
// them is left.
func (r *Runner) handleAll(
	ctx context.Context, from store.Positions, now time.Time,
) (settled time.Time, err error) {
	settled = now.Add(-maxCommitDelay)
	for walk := r.store.WalkDeaths(from, now); err == nil && !walk.Done(); {
		var deaths []store.Death
		err = r.query(ctx, func(db *gorm.DB) (err error) {
			deaths, err = r.store.NextDeaths(db, walk)
			return err
		})
		for i := 0; err == nil && i < len(deaths); i++ {
			var handled bool
			handled, err = r.handle(ctx, deaths[i], now)
			if !handled && deaths[i].At.Before(settled) {
				settled = deaths[i].At
			}
		}
	}
	return settled, err
}

// handle calls the handler for a record if it is due, and postpones the record if that fails.
func (r *Runner) handle(ctx context.Context, d store.Death, now time.Time) (bool, error) {
	if !d.Due || ctx.Err() != nil {
		return false, ctx.Err()
	}
	ctx = context.WithoutCancel(ctx)
	handled, err := r.call(ctx, r.handlers[d.Topic], d.ID)
	if handled {
		r.handled.Add(1)
	}
	if err == nil {
		return handled, nil
	}
	wait := min(max(now.Sub(d.At), minRetry), maxRetry)
	r.log.Error("outbox: dead-letter handler failed; will retry",
		"id", d.ID, "topic", d.Topic, "error", store.ErrorCode(err), "retry_in", wait)
	ctx, cancel := context.WithTimeout(ctx, maxLockWait)
	defer cancel()
	if err := r.store.PostponeHandler(r.db.WithContext(ctx), d.ID, wait); ctx.Err() == nil {
		return false, err
	}
	return false, nil // it is still locked, and is skipped for as long as it stays so
}

var errPanic = &policy.Failure{Category: policy.CategoryPanic, Code: "panic"}

// call runs the transaction of a handler, and reports whether it was called and has committed. The
// goroutine contains a handler that exits it or ignores the deadline, at which database/sql rolls
// the transaction back.
func (r *Runner) call(ctx context.Context, h Handler, id int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	var marked bool
	result := make(chan error, 1)
	go func() {
		var err error = errPanic
		defer func() {
			_ = recover() // its value may quote the payload
			result <- err
		}()
		db := r.db.Session(&gorm.Session{NewDB: true, Context: ctx})
		err = db.Transaction(func(tx *gorm.DB) (err error) {
			if marked, err = r.store.MarkHandled(tx, id); err != nil || !marked {
				return err
			}
			return h.Call(tx, id)
		})
	}()
	select {
	case err := <-result:
		return marked && err == nil, err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}
