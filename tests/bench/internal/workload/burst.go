package workload

import (
	"context"

	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// bursts are the cases S: a backlog that arrives after a quiet time, when the planner's statistics
// say that nothing is waiting, and the same with new statistics for comparison.
var bursts = []Case{
	burst("S-stale", "drain of a burst into a table that was analyzed while drained", false),
	burst("S-fresh", "the same burst after another ANALYZE", true),
}

// burstMessages is the size of a burst, unless drains are smaller than those of -quick.
const burstMessages = 50_000

func burst(name, about string, analyze bool) Case {
	table := drainTable(name, about, river)
	table.Against = []string{river}
	return Case{
		Table: table,
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			messages := min(burstMessages, z.Messages*5/2)
			if err := prepareSent(ctx, s, min(messages, z.Background)); err != nil {
				return nil, err
			}
			if _, err := s.Run(ctx, trial.Task{Role: trial.Prepare, To: messages}); err != nil {
				return nil, err
			}
			if analyze {
				if err := s.Analyze(ctx); err != nil {
					return nil, err
				}
			}
			return deliver(ctx, s, z, 1, trial.Task{Until: messages})
		},
	}
}
