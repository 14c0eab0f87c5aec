package trial

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/ledger"
	"golang.org/x/sync/errgroup"
)

// life is an application that commits transactions and delivers their messages in one process.
// Both begin before the measurement and go on after it, so it sees a steady state.
type life struct {
	Task
	contender contender.Contender
	ledger    *ledger.Ledger
	delivers  bool // false for a contender without messages

	started, committed atomic.Int64       // transactions
	stopApp            context.CancelFunc // start no more transactions
	app, worker        errgroup.Group
	stopWorker         context.CancelFunc

	from, to int // the messages of the measurement
	count    int // transactions that were committed and delivered during it
}

func (t Task) live(c contender.Contender, l *ledger.Ledger) job {
	t.Timed = true
	a := &life{Task: t, contender: c, ledger: l, delivers: c.Store().Table != ""}
	return job{warm: a.start, run: a.measure, finish: a.finish}
}

func (a *life) start(ctx context.Context) error {
	working, stop := context.WithCancel(ctx)
	a.stopWorker = stop
	if a.delivers {
		a.worker.Go(func() error {
			return a.contender.Drain(working, contender.Work{
				Handle:   a.handler(a.ledger),
				Finished: func() bool { return a.ledger.Handled() >= int(a.started.Load()) },
			})
		})
	}
	starting, stopApp := context.WithCancel(ctx)
	a.stopApp = stopApp
	for i := range a.Goroutines {
		seed := rand.Uint64()
		if a.Light { // few messages are comparable only if they come at the same moments
			seed = uint64(i)
		}
		a.app.Go(func() error { return a.transact(ctx, starting, rand.New(rand.NewPCG(seed, 0))) })
	}
	pause(ctx, a.Settle)
	if a.CatchUp {
		catching, cancel := context.WithTimeout(ctx, max(a.Limit, time.Minute))
		defer cancel()
		a.ledger.Wait(catching, int(a.started.Load()))
		pause(ctx, a.Settle)
	}
	return nil
}

// warmRate is the lowest rate in the first part of the warm-up. At a few transactions a second,
// connections would still be preparing and planning their statements during the measurement.
const warmRate = 200

// transact runs one transaction after another, until starting ends. With a Rate, each is due at a
// random time (a Poisson process) that does not depend on how long the earlier ones took.
func (a *life) transact(ctx, starting context.Context, random *rand.Rand) error {
	warm := time.Now().Add(a.Settle * 2 / 3)
	for due := time.Now(); ; {
		if rate := a.Rate; rate > 0 {
			if due.Before(warm) {
				rate = max(rate, warmRate)
			}
			mean := float64(a.Goroutines) / rate * float64(time.Second)
			due = due.Add(time.Duration(random.ExpFloat64() * mean))
			pause(starting, time.Until(due))
		}
		if starting.Err() != nil {
			return nil
		}
		n := int(a.started.Add(1) - 1)
		if n >= a.To {
			return errors.New("more transactions than the ledger has room for")
		}
		if err := a.contender.EnqueueTx(ctx, n); err != nil {
			return err
		}
		a.ledger.Commit(n)
		a.committed.Add(1)
	}
}

// measure counts the slower of committing and delivering, so that a contender gains nothing by
// leaving a backlog. On a machine that stalls, it goes on until there is something to count.
func (a *life) measure(ctx context.Context) error {
	a.from = int(a.started.Load())
	committed, handled := a.committed.Load(), a.ledger.Handled()
	for end := time.Now().Add(a.Limit); a.count == 0 || a.to == a.from; {
		if time.Now().After(end) || ctx.Err() != nil {
			return errors.Join(errors.New("nothing was committed and delivered"), a.end(ctx))
		}
		pause(ctx, a.Period)
		a.to, a.count = int(a.started.Load()), int(a.committed.Load()-committed)
		if a.delivers {
			a.count = min(a.count, a.ledger.Handled()-handled)
		}
	}
	a.stopApp()
	return nil
}

// end stops the transactions, and then the worker when it has delivered their messages or ctx ends.
func (a *life) end(ctx context.Context) error {
	a.stopApp()
	err := a.app.Wait()
	if a.delivers && err == nil {
		ctx, cancel := context.WithTimeout(ctx, max(a.Limit, time.Minute))
		defer cancel()
		a.ledger.Wait(ctx, int(a.started.Load()))
	}
	a.stopWorker()
	return errors.Join(err, a.worker.Wait())
}

func (a *life) finish(r *Result) error {
	err := a.end(context.Background())
	delays := a.ledger.Latencies(a.from, a.to)
	r.Count, r.Total = a.count, int(a.started.Load())
	r.P50, r.P99 = Quantile(delays, 0.5), Quantile(delays, 0.99)
	return err
}
