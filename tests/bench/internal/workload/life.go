package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// lives are the cases L: the whole life of a message, from its transaction to its recorded
// delivery, in one process.
var lives = []Case{
	life("L8", "at full speed", 0, 1, plainGORM, plainPgx),
	life("L200", fmt.Sprintf("%d a second at random moments", arrivals), arrivals, 2),
}

const (
	lifeGoroutines = 8
	lifeMessages   = 10_000_000 // room in the ledger, whose file is sparse
)

func life(name, pace string, rate float64, periods time.Duration, against ...string) Case {
	return Case{
		Table: report.Table{
			Case: name,
			About: fmt.Sprintf("%d goroutines commit orders with a message, %s, while the same "+
				"process delivers", lifeGoroutines, pace),
			Columns: append([]report.Column{
				{Title: "tx/s", Key: Rate, Range: true},
				{Title: "delay p50 ms", Key: P50, Range: true},
				{Title: "delay p99 ms", Key: P99, Range: true},
			}, costColumns...),
			Against: against,
		},
		measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
			if _, err := s.Run(ctx, trial.Task{Role: trial.Prepare, Setup: true}); err != nil {
				return nil, err
			}
			if err := s.OpenLedger(lifeMessages); err != nil {
				return nil, err
			}
			m, err := s.Run(ctx, trial.Task{
				Role: trial.Live, Goroutines: lifeGoroutines, Rate: rate, To: lifeMessages,
				Settle: z.Settle, Period: periods * z.Period, Limit: z.Limit,
			})
			if err != nil {
				return nil, err
			}
			r := m.Results[0]
			v := costs(m, r.Count)
			if s.HasMessages() {
				v[P50], v[P99] = millis(r.P50), millis(r.P99)
			}
			return v, violation(checkLife(ctx, s, r.Total))
		},
	}
}

// checkLife returns an error unless each transaction has left its row, and its message was
// delivered once and recorded.
func checkLife(ctx context.Context, s *trial.Session, transactions int) error {
	err := s.CheckOrders(ctx, transactions)
	if err != nil || !s.HasMessages() {
		return err
	}
	return checkHandled(ctx, s, transactions)
}

// checkHandled is the part of checkLife that is about the messages.
func checkHandled(ctx context.Context, s *trial.Session, transactions int) (err error) {
	if handled := s.Ledger.Handled(); handled != transactions {
		err = fmt.Errorf("%d messages were committed, and %d delivered", transactions, handled)
	}
	return errors.Join(err, s.Ledger.Check(false), s.CheckRecorded(ctx))
}
