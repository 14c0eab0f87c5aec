package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// drains are the cases C: ready messages and a handler that does nothing, with one or several
// worker processes.
var drains = []Case{drain(1), drain(2), drain(4)}

func drain(processes int) Case {
	return Case{
		Table: drainTable(
			fmt.Sprintf("C%d", processes),
			fmt.Sprintf("drain of ready messages, no-op handler, worker processes: %d", processes),
			"river-tuned",
		),
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			return drained(ctx, s, z, processes, trial.Task{Until: z.Messages})
		},
	}
}

// handlers are the cases D: 100 slow handlers at a time. The slower ones get half of the messages.
var handlers = []Case{
	handled("D1ms", time.Millisecond, func(z Sizes) int { return z.Messages }),
	handled("D20ms", 20*time.Millisecond, func(z Sizes) int { return z.Messages / 2 }),
}

const handlersAtOnce = 100

func handled(name string, takes time.Duration, messages func(Sizes) int) Case {
	return Case{
		Table: drainTable(name,
			fmt.Sprintf("drain with handlers of %v, %d at a time: at best %d/s",
				takes, handlersAtOnce, handlersAtOnce*time.Second/takes), "river-lowlat"),
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			return drained(ctx, s, z, 1, trial.Task{
				Until: messages(z), Concurrency: handlersAtOnce, Handler: takes,
			})
		},
	}
}

// claims is the case K: a drain by goroutines that record each message with a call of its own.
var claims = []Case{{
	Table: report.Table{
		Case: "K", About: "drain by 8 goroutines that claim 100 messages and complete each",
		Columns: drainColumns, Against: []string{rawByClaim},
	},
	measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
		return drained(ctx, s, z, 1, trial.Task{Until: z.Messages / 2, Concurrency: 8})
	},
}}

var drainColumns = append([]report.Column{{Title: "msg/s", Key: Rate, Range: true}}, costColumns...)

func drainTable(name, about, peer string) report.Table {
	return report.Table{
		Case: name, About: about, Columns: drainColumns, Against: []string{"raw-lease", peer},
	}
}

// drained enqueues the messages of the task and measures their delivery.
func drained(
	ctx context.Context, s *trial.Session, z Sizes, processes int, task trial.Task,
) (values, error) {
	if err := prepare(ctx, s, task.Until); err != nil {
		return nil, err
	}
	return deliver(ctx, s, z, processes, task)
}

// deliver measures the delivery of messages that are already enqueued.
func deliver(
	ctx context.Context, s *trial.Session, z Sizes, processes int, task trial.Task,
) (values, error) {
	if err := s.OpenLedger(task.Until); err != nil {
		return nil, err
	}
	task.Role, task.Limit = trial.Drain, z.Limit
	m, err := s.Run(ctx, slices.Repeat([]trial.Task{task}, processes)...)
	if err != nil {
		return nil, err
	}
	return costs(m, s.Ledger.Handled()), checkDelivered(ctx, s, z, m)
}

// checkDelivered returns an error unless every message was delivered once and recorded. Messages
// may be missing if the drain reached its time limit.
func checkDelivered(ctx context.Context, s *trial.Session, z Sizes, m trial.Measured) error {
	cutOff := m.Elapsed >= z.Limit
	err := s.Ledger.Check(!cutOff)
	if !cutOff {
		err = errors.Join(err, s.CheckRecorded(ctx))
	}
	return violation(err)
}
