package workload

import (
	"context"
	"fmt"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// lights are the cases Q: what a message costs at an ordinary load, where it cannot share its
// statements with many others.
var lights = []Case{
	light("Q5", server.PostgreSQL, quietRate), light("Q200", server.PostgreSQL, arrivals),
	light("Q-mysql", server.MySQL, quietRate),
}

// quietRate is the lowest load, in transactions per second. It takes long to see enough messages at
// this rate, so its cases run once, for Sizes.Quiet.
const quietRate = 5

// lightRows is the number of sent rows in the table, unless Sizes.Background is lower.
const lightRows = 100_000

func light(name string, engine server.Engine, rate float64) Case {
	return Case{
		Engine: engine, Once: rate == quietRate,
		Table: report.Table{
			Case: name,
			About: fmt.Sprintf("%v transactions a second with only a message, at random moments, "+
				"while the same process delivers", rate),
			Columns: append([]report.Column{
				{Title: "tx/s", Key: Rate}, {Title: "delay p50 ms", Key: P50},
				{Title: "delay p99 ms", Key: P99}, {Title: "empty claims", Key: EmptyClaims},
			}, costColumns...),
		},
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			if err := prepareSent(ctx, s, min(lightRows, z.Background)); err != nil {
				return nil, err
			}
			return measureLight(ctx, s, lightTask(z, rate))
		},
	}
}

func lightTask(z Sizes, rate float64) trial.Task {
	task := trial.Task{
		Role: trial.Live, Light: true, Goroutines: lifeGoroutines, Rate: rate,
		To: lifeMessages, Settle: 3 * z.Settle, Period: 2 * z.Period, Limit: z.Limit,
	}
	if rate == quietRate {
		task.Period = z.Quiet
	}
	return task
}

func measureLight(ctx context.Context, s *trial.Session, task trial.Task) (values, error) {
	if err := s.OpenLedger(task.To); err != nil {
		return nil, err
	}
	m, err := s.Run(ctx, task)
	if err != nil {
		return nil, err
	}
	r := m.Results[0]
	v := costs(m, r.Count)
	v[P50], v[P99] = millis(r.P50), millis(r.P99)
	v[EmptyClaims] = float64(r.EmptyClaims) / float64(r.Count)
	return v, violation(checkHandled(ctx, s, r.Total))
}
