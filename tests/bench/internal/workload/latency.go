package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

const arrivals = 200 // transactions per second

// latencies is the case E: the time from commit to handler without a backlog.
var latencies = []Case{{
	Table: report.Table{
		Case: "E",
		About: fmt.Sprintf(
			"from commit to handler in ms, %d transactions per second at random moments", arrivals,
		),
		Columns: []report.Column{
			{Title: "p50", Key: P50, Range: true}, {Title: "p95", Key: P95},
			{Title: "p99", Key: P99, Range: true},
			{Title: "worst", Key: Worst, Range: true}, {Title: "stmts", Key: Statements},
		},
	},
	measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
		if err := prepare(ctx, s, 0); err != nil {
			return nil, err
		}
		times, m, err := arrive(ctx, s, z, 0)
		if err != nil {
			return nil, err
		}
		v := values{
			P50: millis(trial.Quantile(times, 0.5)), P95: millis(trial.Quantile(times, 0.95)),
			P99: millis(trial.Quantile(times, 0.99)), Worst: millis(trial.Quantile(times, 1)),
			Statements: float64(m.Server.Calls()) / float64(len(times)),
		}
		return v, violation(errors.Join(s.Ledger.Check(true), s.CheckRecorded(ctx)))
	},
}}

// arrive runs a worker and, beside it, transactions that each enqueue one message at a random moment.
// It numbers the messages from first, and returns their times from commit to handler, sorted.
func arrive(
	ctx context.Context, s *trial.Session, z Sizes, first int,
) (times []time.Duration, m trial.Measured, err error) {
	period := 2 * z.Period
	messages := max(int(arrivals*period.Seconds()), 1)
	if err := s.OpenLedger(first + messages); err != nil {
		return nil, m, err
	}
	m, err = s.Run(ctx,
		trial.Task{Role: trial.Drain, Until: messages, Limit: period + z.Limit, Timed: true},
		trial.Task{
			Role: trial.Produce, From: first, To: first + messages, Rate: arrivals, Goroutines: 32,
			Settle: z.Settle,
		},
	)
	return s.Ledger.Latencies(first, first+messages), m, err
}
