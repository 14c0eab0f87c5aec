package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/sleep"
	"golang.org/x/sync/errgroup"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// consumerCommand makes this program run a job, whose CPU time and memory are then its own.
const consumerCommand = "consumer"

const eventTopic, eventType = "orders", "placed"

// A job tells a consumer's process what to do.
type job struct {
	Contender, DSN         string
	Kafka                  []string // the brokers, or
	RabbitMQ               string   // the URL
	Proxy                  string   // the address through which Kafka is reached, if it is far away
	Source, Group          string   // the topic or queue, and Kafka's consumer group
	Work, WarmUp, Duration time.Duration
}

type placed struct {
	N    int    `json:"n"`
	Note string `json:"note"`
}

type reservation struct{ ID, OrderID int }

// runConsumer runs a job, and prints its figures as JSON.
func runConsumer(ctx context.Context, encoded string) error {
	var j job
	if err := json.Unmarshal([]byte(encoded), &j); err != nil {
		return err
	}
	var count atomic.Int64
	handler, err := j.handler(&count)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return j.consume(ctx, handler) })
	both.Go(func() error {
		defer stop()
		values, err := j.observe(ctx, &count)
		if err != nil {
			return err
		}
		return json.NewEncoder(os.Stdout).Encode(values)
	})
	return both.Wait()
}

// handler returns the handler of all contenders, which counts its successes.
func (j job) handler(count *atomic.Int64) (outbox.Transport, error) {
	db, err := gorm.Open(postgres.Open(j.DSN), &gorm.Config{Logger: logger.Discard})
	if err != nil {
		return nil, err
	}
	pool, err := db.DB()
	if err != nil {
		return nil, err
	}
	const connections = 12 // Watermill would otherwise ask for one for each of 150 partitions
	pool.SetMaxOpenConns(connections)
	pool.SetMaxIdleConns(connections)
	if err := errors.Join(db.Use(outbox.Plugin{}), db.AutoMigrate(&reservation{})); err != nil {
		return nil, err
	}
	reserve := outbox.Define[placed](eventTopic, eventType).Consume(db, "warehouse",
		func(tx *gorm.DB, event placed, _ outbox.Delivery) error {
			time.Sleep(j.Work)
			return tx.Create(&reservation{OrderID: event.N}).Error
		})
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		id, err := reserve.Send(ctx, d)
		if err == nil {
			count.Add(1)
		}
		return id, err
	}), nil
}

// observe measures this process. It waits for the first event and the warm-up, so that neither
// connecting nor joining the group counts.
func (j job) observe(ctx context.Context, count *atomic.Int64) (map[string]float64, error) {
	for count.Load() == 0 && ctx.Err() == nil {
		sleep.For(ctx, 10*time.Millisecond)
	}
	sleep.For(ctx, j.WarmUp)
	if dir := os.Getenv("OUTBOX_PROFILES"); dir != "" {
		file, err := os.CreateTemp(dir, j.Source+"."+j.Contender+".*.pprof")
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return nil, err
		}
		defer pprof.StopCPUProfile()
	}
	before := usageAfter(count.Load())
	sleep.For(ctx, j.Duration)
	after := usageAfter(count.Load())
	events := float64(after.events - before.events)
	if events == 0 || ctx.Err() != nil {
		return nil, cmp.Or(ctx.Err(), errors.New("no event was handled; raise -size or -duration"))
	}
	peak, err := peakResident()
	return map[string]float64{
		handled:     float64(after.events),
		perSecond:   events / after.at.Sub(before.at).Seconds(),
		cpuTime:     float64((after.cpu - before.cpu).Microseconds()) / events,
		allocations: float64(after.mallocs-before.mallocs) / events,
		peakMemory:  peak,
	}, err
}

// usage is what this process has used for a number of events.
type usage struct {
	events  int64
	at      time.Time
	cpu     time.Duration
	mallocs uint64
}

func usageAfter(events int64) usage {
	at := time.Now()
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // cannot fail with these arguments
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return usage{events, at, time.Duration(used.Utime.Nano() + used.Stime.Nano()), memory.Mallocs}
}

// peakResident returns the most memory that this process has had, in MiB. Getrusage would include
// the memory of its parent.
func peakResident() (float64, error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes float64
	_, err = fmt.Sscan(rest, &kibibytes)
	return kibibytes / 1024, err
}
