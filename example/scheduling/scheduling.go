// Package scheduling shows ways to run a processor.
package scheduling

import (
	"context"
	"errors"
	"log/slog"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/gorm-outbox/outbox"
	"github.com/robfig/cron/v3"
)

// Loop delivers until SIGINT or SIGTERM. It has the lowest latency and needs no scheduler.
func Loop(processor *outbox.Processor) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	return processor.Run(ctx) // on the signal, finishes what is in flight and releases the rest
}

// Cron delivers what is due at each tick of a robfig/cron scheduler, until ctx ends.
func Cron(ctx context.Context, processor *outbox.Processor, every time.Duration) {
	c := cron.New(cron.WithChain(cron.SkipIfStillRunning(cron.DiscardLogger)))
	c.Schedule(cron.Every(every), cron.FuncJob(func() { report(processor.ProcessAll(ctx)) }))
	c.Start()
	<-ctx.Done()
	<-c.Stop().Done() // waits until what is in flight has been recorded
}

// Gocron delivers what is due at each tick of a gocron scheduler, until ctx ends.
func Gocron(ctx context.Context, processor *outbox.Processor, every time.Duration) error {
	// Shutdown waits for the call in flight, which takes no longer than the processor's Timeout.
	scheduler, err := gocron.NewScheduler(gocron.WithStopTimeout(70 * time.Second))
	if err != nil {
		return err
	}
	_, err = scheduler.NewJob(
		gocron.DurationJob(every),
		gocron.NewTask(func() { report(processor.ProcessAll(ctx)) }),
		gocron.WithSingletonMode(gocron.LimitModeReschedule),
	)
	if err == nil {
		scheduler.Start()
		<-ctx.Done()
	}
	return errors.Join(err, scheduler.Shutdown())
}

// Job delivers what is due and returns. It suits a Kubernetes CronJob, whose pod ends with SIGTERM
// when its deadline passes.
func Job(processor *outbox.Processor) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	summary := processor.ProcessAll(ctx)
	report(summary)
	return summary.Err()
}

// report sends a summary to the log. An application may send it to its metrics.
func report(s outbox.Summary) {
	if s.Err() != nil || s.Lost > 0 || s.Released > 0 || s.Failed > 0 {
		slog.Warn("outbox batch", "summary", s)
	}
}
