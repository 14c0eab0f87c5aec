package worker

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/sleep"
	"github.com/gorm-outbox/outbox/policy"
)

// After Config.Listen fails, the worker pauses before it calls it again, and the pause doubles with
// each failure. It is short at first, because a proxy or the server may close the idle connection
// every few seconds.
const (
	listenPause    = time.Second
	maxListenPause = time.Minute
)

// listen calls Config.Listen until ctx ends, and repeats the call after a failure. It logs failures
// at most once a minute, because an outage of the database is logged separately. A permanent
// failure, such as an unsuitable driver, is logged only once.
func (w *Worker) listen(ctx context.Context) {
	var logged time.Time
	var permanent bool     // the last logged failure was permanent
	var failed atomic.Bool // a failure was logged, and no announcement has arrived since
	var worked atomic.Bool // the current call of Listen has received an announcement
	heard := func() {
		worked.Store(true)
		if failed.CompareAndSwap(true, false) {
			w.shared.cfg.Logger.Info("outbox: listening again", "table", w.shared.cfg.Table)
		}
		w.wakeUnlessEcho()
	}
	first := min(listenPause, w.shared.cfg.PollInterval)
	for wait := first; ctx.Err() == nil; wait = min(2*wait, maxListenPause) {
		began := time.Now()
		worked.Store(false)
		err := w.listenOnce(ctx, heard)
		if ctx.Err() != nil {
			return
		}
		known := permanent && failed.Load()
		if now := time.Now(); !known && now.Sub(logged) >= outageLogEvery {
			logged = now
			failure, _ := policy.AsFailure(err)
			permanent = failure.Class == policy.Permanent
			failed.Store(true)
			w.shared.cfg.Logger.Warn("outbox: not listening, polling instead",
				"table", w.shared.cfg.Table, "error", dbconn.ErrorCode(err))
		}
		if worked.Load() && time.Since(began) > wait {
			wait = first
		}
		sleep.For(ctx, wait)
	}
}

// echoWithin is the time within which a process usually receives its own announcement of new
// messages back from the database.
const echoWithin = 10 * time.Millisecond

// wakeUnlessEcho wakes the claim loops when the listener receives an announcement of new messages.
// It ignores the first announcement just after a call of Wake, because that is probably this
// process's own. If it was another's, the repeated claims after Wake find that message too.
func (w *Worker) wakeUnlessEcho() {
	within := min(echoWithin, w.shared.cfg.PollInterval/4)
	w.eachPipeline(func(l *pipeline) {
		if time.Since(l.wokenAt) >= within {
			signal(l.woken)
		}
		l.wokenAt = time.Time{}
	})
}

// errListenerEnded is the failure of a listener that has returned nil or ended its goroutine.
var errListenerEnded = &policy.Failure{Code: "listener_ended"}

// listenOnce calls Config.Listen, and returns an error even if that returns nil, panics or ends its
// goroutine.
func (w *Worker) listenOnce(ctx context.Context, heard func()) error {
	ended := make(chan error, 1)
	go func() {
		var err error = errListenerEnded
		defer func() {
			if v := recover(); v != nil {
				err = fmt.Errorf("the listener panicked with a %T", v)
			}
			ended <- err
		}()
		if failed := w.shared.cfg.Listen(ctx, heard); failed != nil {
			err = dbconn.Inspectable(failed)
		}
	}()
	return <-ended
}
