package workload

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// providerSenders is the default Concurrency of this library.
const providerSenders = 20

// providers is the case P: a backlog for a provider whose sends take as long as real ones. It
// mostly waits, so its result does not vary and one run is enough.
var providers = []Case{{
	Table: report.Table{
		Case:  "P",
		About: "drain with sends of 100 ms at the median and 2 s at the 99th percentile, 20 at a time",
		Columns: append([]report.Column{
			{Title: "msg/s", Key: Rate}, {Title: "of the ideal", Key: OfIdeal},
		}, costColumns...),
	},
	Once: true,
	measure: func(ctx context.Context, s *trial.Session, z Sizes) (values, error) {
		task := trial.Task{Concurrency: providerSenders, Provider: true}
		var busy time.Duration
		for ; busy < providerSenders*z.Backlog; task.Until++ {
			busy += trial.SendTime(task.Until)
		}
		z.Limit = max(z.Limit, z.Backlog*5/4)
		v, err := drained(ctx, s, z, 1, task)
		if v != nil {
			ideal := providerSenders * float64(task.Until) / busy.Seconds()
			v[OfIdeal] = v[Rate] / ideal
		}
		return v, err
	},
}}
