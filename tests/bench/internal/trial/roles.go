package trial

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/ledger"
	"golang.org/x/sync/errgroup"
)

var roles = map[Role]func(Task, contender.Contender, *ledger.Ledger) job{
	Prepare: func(t Task, c contender.Contender, _ *ledger.Ledger) job {
		return job{run: t.prepare(c)}
	},
	Bulk:    func(t Task, c contender.Contender, _ *ledger.Ledger) job { return t.bulk(c) },
	Enqueue: func(t Task, c contender.Contender, _ *ledger.Ledger) job { return t.enqueue(c) },
	Produce: func(t Task, c contender.Contender, l *ledger.Ledger) job {
		return job{run: t.produce(c, l)}
	},
	Drain: func(t Task, c contender.Contender, l *ledger.Ledger) job {
		return job{run: t.drain(c, l)}
	},
	Live: Task.live,
	Idle: func(t Task, c contender.Contender, _ *ledger.Ledger) job { return t.idle(c) },
}

func (t Task) prepare(c contender.Contender) func(context.Context) error {
	return func(ctx context.Context) error {
		if t.Setup {
			if err := c.Setup(ctx); err != nil {
				return err
			}
		}
		if t.Rows > 0 {
			background, ok := c.(contender.Backgrounder)
			if !ok {
				return errors.ErrUnsupported
			}
			if err := background.Background(
				ctx, contender.Background(t.Background), t.Rows,
			); err != nil {
				return err
			}
		}
		return t.fill(ctx, c)
	}
}

// fill enqueues the messages of the task.
func (t Task) fill(ctx context.Context, c contender.Contender) error {
	for n := t.From; n < t.To; n += BulkSize {
		if err := c.Bulk(ctx, n, min(n+BulkSize, t.To)); err != nil {
			return err
		}
	}
	return nil
}

func (t Task) bulk(c contender.Contender) job {
	return job{
		run: func(ctx context.Context) error { return t.fill(ctx, c) },
		finish: func(r *Result) error {
			r.Count = t.To - t.From
			return nil
		},
	}
}

// enqueue runs transactions from several goroutines for the given period. Each goroutine first runs
// a few transactions that do not count, so that connections and prepared statements exist.
func (t Task) enqueue(c contender.Contender) job {
	const warmUp = 20
	var next atomic.Int64
	each := func(ctx context.Context, work func(ctx context.Context) error) error {
		goroutines, ctx := errgroup.WithContext(ctx)
		for range t.Goroutines {
			goroutines.Go(func() error { return work(ctx) })
		}
		return goroutines.Wait()
	}
	warm := func(ctx context.Context) error {
		for range warmUp {
			if err := c.EnqueueTx(ctx, int(next.Add(1)-1)); err != nil {
				return err
			}
		}
		return nil
	}
	var mu sync.Mutex
	var times []time.Duration
	run := func(ctx context.Context) error {
		own := make([]time.Duration, 0, 1<<12)
		for end := time.Now().Add(t.Period); time.Now().Before(end); {
			began := time.Now()
			if err := c.EnqueueTx(ctx, int(next.Add(1)-1)); err != nil {
				return err
			}
			own = append(own, time.Since(began))
		}
		mu.Lock()
		defer mu.Unlock()
		times = append(times, own...)
		return nil
	}
	return job{
		warm: func(ctx context.Context) error { return each(ctx, warm) },
		run:  func(ctx context.Context) error { return each(ctx, run) },
		finish: func(r *Result) error {
			slices.Sort(times)
			r.Count, r.Total = len(times), int(next.Load())
			r.P50, r.P99 = Quantile(times, 0.5), Quantile(times, 0.99)
			return nil
		},
	}
}

// produce starts a transaction for each message at random times (a Poisson process). It does not
// wait for earlier transactions, because that would hide the delays that the case measures.
func (t Task) produce(c contender.Contender, l *ledger.Ledger) func(context.Context) error {
	return func(ctx context.Context) error {
		due := time.Now().Add(t.Settle)
		transactions, ctx := errgroup.WithContext(ctx)
		for n := t.From; n < t.To; n++ {
			due = due.Add(time.Duration(rand.ExpFloat64() / t.Rate * float64(time.Second)))
			pause(ctx, time.Until(due))
			transactions.Go(func() error {
				err := c.EnqueueTx(ctx, n)
				l.Commit(n)
				return err
			})
		}
		return transactions.Wait()
	}
}

// drain delivers messages until all are handled or the time limit is reached.
func (t Task) drain(c contender.Contender, l *ledger.Ledger) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, stop := context.WithTimeout(ctx, t.Limit)
		defer stop()
		go func() {
			l.Wait(ctx, t.Until)
			stop()
		}()
		return c.Drain(ctx, contender.Work{
			Handle: t.handler(l), Concurrency: t.Concurrency, Topics: t.Topics,
			Finished: func() bool { return l.Handled() >= t.Until },
		})
	}
}

func (t Task) handler(l *ledger.Ledger) func(context.Context, []byte) {
	return func(ctx context.Context, payload []byte) {
		n := contender.Number(payload)
		if t.Timed {
			l.Start(n)
		}
		if t.Provider {
			pause(ctx, SendTime(n))
		} else if t.Handler > 0 {
			pause(ctx, t.Handler)
		}
		l.Handle(n)
	}
}

// SendTime returns how long a provider takes for message n. The times are log-normal, with a median
// of 100 ms and a 99th percentile of 2 s, and end at 10 s. Multiples of the golden ratio spread
// them evenly, and give every contender the same ones.
func SendTime(n int) time.Duration {
	const median, p99, longest = 100 * time.Millisecond, 2 * time.Second, 10 * time.Second
	normal := func(quantile float64) float64 { return math.Sqrt2 * math.Erfinv(2*quantile-1) }
	_, quantile := math.Modf(float64(n+1) * math.Phi)
	took := float64(median) * math.Pow(float64(p99/median), normal(quantile)/normal(0.99))
	return min(time.Duration(took), longest)
}

// idle runs a worker without messages. The startup of the worker does not count.
func (t Task) idle(c contender.Contender) job {
	ended := make(chan error, 1)
	var stop context.CancelFunc
	return job{
		warm: func(ctx context.Context) error {
			ctx, stop = context.WithCancel(ctx)
			go func() {
				ended <- c.Drain(ctx, contender.Work{
					Handle: func(context.Context, []byte) {}, Topics: t.Topics,
					Finished: func() bool { return true },
				})
			}()
			pause(ctx, t.Settle)
			return nil
		},
		run: func(ctx context.Context) error {
			pause(ctx, t.Period)
			return nil
		},
		finish: func(*Result) error {
			stop()
			return <-ended
		},
	}
}

// Quantile returns the quantile q of sorted times.
func Quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(int(q*float64(len(sorted))), len(sorted)-1)]
}

// pause waits for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
