package workload

import (
	"context"
	"fmt"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// waitings are the cases W: what idle topics and scheduled messages cost while nothing in them is
// due.
var waitings = []Case{
	idleBeside("W-idle", 100_000),
	lightBeside("W-10k", server.PostgreSQL, 10_000),
	lightBeside("W-1m", server.PostgreSQL, 1_000_000),
	light("W-batch", server.PostgreSQL, quietRate),
	lightBeside("W-topics", server.PostgreSQL, 10),
	lightBeside("W-mysql", server.MySQL, 10_000),
	lightBeside("W-mysql-index", server.MySQL, 10_000, addRecent),
	drainBeside("W-drain-plain", 0),
	drainBeside("W-drain-100k", 100_000),
}

// addRecent builds the index by due time, which MySQL's migration leaves to the operator.
const addRecent = "ALTER TABLE outbox ADD INDEX outbox_recent (topic, sent_at, dead_at, due_at)"

// prepareScheduled creates the schema and messages that are due tomorrow.
func prepareScheduled(ctx context.Context, s *trial.Session, z Sizes, rows int) error {
	return prepareResting(ctx, s, contender.ScheduledRows, min(rows, z.Scheduled))
}

func beside(about string, scheduled int) string {
	return fmt.Sprintf("%s, beside %d scheduled messages", about, scheduled)
}

// idleBeside is a worker without due messages. Its costs are per second instead of per message, and
// leave out the worker's first search of the table.
func idleBeside(name string, scheduled int) Case {
	return Case{
		Engine: server.PostgreSQL, Once: true,
		Table: report.Table{
			Case: name, About: beside("a second of an idle worker", scheduled), Columns: costColumns,
		},
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			if err := prepareScheduled(ctx, s, z, scheduled); err != nil {
				return nil, err
			}
			m, err := s.Run(ctx, trial.Task{Role: trial.Idle, Period: z.Quiet, Settle: 10 * z.Settle})
			if err != nil {
				return nil, err
			}
			v := costs(m, 1)
			delete(v, Rate)
			for key := range v {
				v[key] /= m.Elapsed.Seconds()
			}
			return v, nil
		},
	}
}

// lightBeside is Q5 with scheduled messages instead of sent ones. The changes are statements that
// alter the table before the measurement.
func lightBeside(name string, engine server.Engine, scheduled int, changes ...string) Case {
	c := light(name, engine, quietRate)
	c.About = beside(c.About, scheduled)
	for _, change := range changes {
		c.About += ", after " + change
	}
	c.measure = func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
		if err := prepareScheduled(ctx, s, z, scheduled); err != nil {
			return nil, err
		}
		for _, change := range changes {
			if err := s.Exec(ctx, change); err != nil {
				return nil, err
			}
		}
		task := lightTask(z, quietRate)
		task.CatchUp = true
		return measureLight(ctx, s, task)
	}
	return c
}

// drainBeside is C1 in a table with scheduled messages.
func drainBeside(name string, scheduled int) Case {
	table := drainTable(name, beside("drain as in C1", scheduled), "")
	table.Against = nil
	return Case{
		Engine: server.PostgreSQL, Once: true, Table: table,
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			if err := prepareScheduled(ctx, s, z, scheduled); err != nil {
				return nil, err
			}
			if err := fill(ctx, s, trial.Task{Role: trial.Prepare, To: z.Messages}); err != nil {
				return nil, err
			}
			return deliver(ctx, s, z, 1, trial.Task{Until: z.Messages})
		},
	}
}
