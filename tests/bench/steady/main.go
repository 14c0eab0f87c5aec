// Command steady measures whether the outbox stays as fast and as small as it was: it enqueues,
// delivers and deletes at the same time, until the table has turned over ten times. In the middle,
// an analytical query holds its snapshot.
//
//	go run ./steady -engines postgres,mariadb -age 10s
//
// tests/bench/README.md explains the numbers.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"gorm.io/gorm"
)

const (
	turnovers  = 10
	goroutines = 8 // that enqueue
	limit      = 0.95
)

func main() {
	names := flag.String("engines", "postgres,mariadb", "`engines` to measure")
	age := flag.Duration("age", 10*time.Second, "`age` at which records are deleted")
	rate := flag.Int("rate", 500, "`messages` a second")
	durable := flag.Bool("durable", true, "wait for the disk at each commit")
	flag.Parse()
	failed := false
	for _, name := range strings.Split(*names, ",") {
		err := measure(context.Background(), name, *durable, *age, *rate)
		if err != nil {
			fmt.Fprintf(os.Stderr, "bench: %s: %v\n", name, err)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// turnover is what was measured while the table turned over once.
type turnover struct {
	delivered float64       // messages a second
	controls  float64       // transactions a second without a message
	p99       time.Duration // of the transactions that enqueue a message
	control   time.Duration // the same without a message
	size      size          // at the end
}

// size is the size of the table in MB.
type size struct{ Records, Indexes float64 }

// measure prints the numbers of an engine. It returns an error if a message could not be enqueued.
func measure(
	ctx context.Context, name string, durable bool, age time.Duration, rate int,
) error {
	e, stop, err := start(name, durable)
	if err != nil {
		return err
	}
	defer stop()
	if err := errors.Join(e.db.Use(outbox.Plugin{}), e.db.AutoMigrate(&entry{})); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	l := &load{db: e.db, every: goroutines * time.Second / time.Duration(rate)}
	wait, err := l.start(ctx, age)
	defer wait()
	defer cancel()
	if err != nil {
		return err
	}
	// The table fills until the first records are deleted, and then has its full size.
	<-time.After(3 * age)
	var all []turnover
	for i := range turnovers {
		if i == turnovers/2 {
			release, err := e.holdSnapshot(ctx)
			if err != nil {
				return err
			}
			time.AfterFunc(age/2, release)
		}
		l.reset()
		began := time.Now()
		<-time.After(age)
		t := l.read(time.Since(began))
		if t.size, err = e.size(ctx); err != nil {
			return err
		}
		fmt.Printf("%s %2d: %6.0f/s, p99 %5.1f ms (control %5.1f), table %5.1f MB, indexes %5.1f MB\n", name, i+1,
			t.delivered, millis(t.p99), millis(t.control), t.size.Records, t.size.Indexes)
		all = append(all, t)
	}
	judge(name, all[0], all[turnovers-1])
	return l.failure()
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// judge prints the ratios of the last and the first turnover, and reports whether none is below the
// limit. Rates and times are divided by those of the transactions without a message, which suffer
// from other load as much.
func judge(name string, first, last turnover) (good bool) {
	ratios := []float64{
		last.delivered / last.controls / (first.delivered / first.controls),
		first.p99.Seconds() / first.control.Seconds() / (last.p99.Seconds() / last.control.Seconds()),
		(first.size.Records + first.size.Indexes) / (last.size.Records + last.size.Indexes),
	}
	good = slices.Min(ratios) >= limit
	fmt.Printf("%s, last against first, above 1 is better: delivered %.2f, p99 %.2f, size %.2f; limit %.2f kept: %v\n",
		name, ratios[0], ratios[1], ratios[2], limit, good)
	return good
}

// load enqueues and delivers messages.
type load struct {
	db        *gorm.DB
	every     time.Duration // between two messages of a goroutine; zero: none
	delivered atomic.Int64

	mu    sync.Mutex
	times [2][]time.Duration // of the transactions with a message, and without
	err   error              // the first failure
}

// start begins to enqueue and to deliver until ctx ends. The returned function waits for the end.
func (l *load) start(ctx context.Context, age time.Duration) (wait func(), err error) {
	var running sync.WaitGroup
	p, err := outbox.NewProcessor(l.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"orders": outbox.TransportFunc(
			func(context.Context, outbox.Delivery) (string, error) {
				l.delivered.Add(1)
				return "", nil
			},
		)},
		PollInterval: 50 * time.Millisecond,
		Retention:    outbox.Retention{Sent: age},
	})
	if err != nil {
		return running.Wait, err
	}
	running.Go(func() { l.fail(p.Run(ctx)) })
	for i := range 2 * goroutines {
		running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				l.transact(ctx, n, i%2)
			}
		})
	}
	return running.Wait, nil
}

// entry is a row of the application.
type entry struct {
	ID   int64
	Text string
}

// transact writes a row in a transaction, with a message or, as the control, without.
func (l *load) transact(ctx context.Context, n, control int) {
	began := time.Now()
	err := l.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		err := tx.Create(&entry{Text: "order"}).Error
		if err != nil || control == 1 {
			return err
		}
		_, err = outbox.Enqueue(tx, outbox.Message{
			Topic: "orders", Type: "order_placed", Payload: json.RawMessage(contender.Payload(n)),
		})
		return err
	})
	took := time.Since(began)
	if err != nil && ctx.Err() == nil {
		l.fail(err)
	}
	l.mu.Lock()
	l.times[control] = append(l.times[control], took)
	l.mu.Unlock()
	<-time.After(l.every - took)
}

func (l *load) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
}

func (l *load) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *load) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = [2][]time.Duration{}
	l.delivered.Store(0)
}

func (l *load) read(period time.Duration) turnover {
	l.mu.Lock()
	defer l.mu.Unlock()
	return turnover{
		delivered: float64(l.delivered.Load()) / period.Seconds(),
		controls:  float64(len(l.times[1])) / period.Seconds(),
		p99:       percentile99(l.times[0]), control: percentile99(l.times[1]),
	}
}

func percentile99(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)*99/100]
}
