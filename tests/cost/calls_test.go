package cost

import (
	"errors"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"gorm.io/gorm"
)

const month = 30 * 24 * time.Hour

var (
	receipts = outbox.Define[int](email, "receipt")
	quiet    = outbox.Lane{Topic: email, TenantID: "quiet"}
	price    = outbox.Message{
		Topic: email, Type: "price", TenantID: "tenant-1", OrderingKey: "product:1", Replace: true,
	}
)

func nothing(*gorm.DB) error { return nil }

func enqueue(m outbox.Message) func(*world) error {
	return inTx(func(_ *world, tx *gorm.DB) error { return ok(outbox.Enqueue(tx, m)) })
}

func report(of func(record) outbox.DeliveryReport) func(*world) error {
	return inTx(func(w *world, tx *gorm.DB) error {
		r := of(w.take("sent"))
		r.Status, r.At = outbox.ReportBounced, time.Now()
		return yes(outbox.RecordReport(tx, r))
	})
}

// selector returns a filter that selects a record.
type selector func(record) outbox.Filter

func cancel(by selector) func(*world) error {
	return inTx(func(w *world, tx *gorm.DB) error {
		return one(outbox.Cancel(tx, by(w.take("scheduled"))))
	})
}

func list(f outbox.Filter) func(*world) error {
	f.Many = true
	return func(w *world) error { return ok(outbox.List(w.db, outbox.ListOptions{Filter: f})) }
}

func find(by selector) func(*world) error {
	return func(w *world) error {
		return some(outbox.List(w.db, outbox.ListOptions{Filter: by(w.take("sent"))}))
	}
}

func search(o outbox.SearchOptions) func(*world) error {
	return func(w *world) error { return ok(outbox.Search(w.db, o)) }
}

func lastWeek(tenant string) func(*world) error {
	return func(w *world) error {
		return ok(outbox.StatsByPeriod(w.db, outbox.PeriodOptions{
			Topic: email, TenantID: tenant, From: time.Now().AddDate(0, 0, -7), To: time.Now(), Step: 4 * time.Hour,
		}))
	}
}

func count(by selector) func(*world) error {
	return func(w *world) error { return one(outbox.Count(w.db, by(w.take("sent")))) }
}

func remaining(by selector) func(*world) error {
	return func(w *world) error {
		left, err := outbox.Remaining(w.db, by(w.take("sent")))
		return one(left.Total(), err)
	}
}

func redrive(by selector) func(*world) error {
	return func(w *world) error {
		return one(outbox.Redrive(w.db, outbox.RedriveOptions{Filter: by(w.take("dead"))}))
	}
}

func sendAgain(by selector) func(*world) error {
	return func(w *world) error {
		return one(outbox.SendAgain(w.db, outbox.RedriveOptions{Filter: by(w.take("sent"))}))
	}
}

func cancelAll(by selector) func(*world) error {
	return func(w *world) error {
		return one(outbox.CancelAll(w.db, outbox.CancelOptions{Filter: by(w.take("scheduled"))}))
	}
}

func redact(by selector) func(*world) error {
	return func(w *world) error {
		return one(outbox.Redact(w.db, outbox.CancelOptions{Filter: by(w.take("sent"))}))
	}
}

func purge(by selector) func(*world) error {
	return func(w *world) error {
		return one(outbox.Purge(w.db,
			outbox.PurgeOptions{OlderThan: time.Hour, Filter: by(w.take("sent"))}))
	}
}

func pause(lane outbox.Lane) func(*world) error {
	return func(w *world) error { return outbox.Pause(w.db, lane, outbox.PauseOptions{}) }
}

func processAll(topic string) func(*world) error {
	return func(w *world) error {
		return w.deliver(processorConfig(topic), func(p *outbox.Processor) error {
			p.ProcessAll(w.t.Context())
			return nil
		})
	}
}

func processOnce(topic string) func(*world) error {
	return func(w *world) error {
		return w.deliver(processorConfig(topic), func(p *outbox.Processor) error {
			p.ProcessOnce(w.t.Context())
			return nil
		})
	}
}

func run(topic string, d time.Duration) func(*world) error {
	return func(w *world) error {
		return w.deliver(processorConfig(topic), func(p *outbox.Processor) error {
			return w.runFor(d, p.Run)
		})
	}
}

// takeRetentionTurn ends the turn of the previous call, which lasts a second of real time.
func (w *world) takeRetentionTurn() { rig.Exec(w.t, w.db, "DELETE FROM outbox_lanes WHERE topic = ''") }

func applyRetention(r outbox.Retention) func(*world) error {
	return func(w *world) error {
		w.takeRetentionTurn()
		return yes(outbox.ApplyRetention(w.t.Context(), w.db, r))
	}
}

func collectMetrics(w *world) error {
	reader := sdkmetric.NewManualReader()
	telemetry, err := oteloutbox.New(oteloutbox.Options{
		MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)),
	})
	if err != nil {
		return err
	}
	db, err := w.reopen(outbox.Plugin{Instrument: telemetry})
	var metrics metricdata.ResourceMetrics
	err = errors.Join(err, telemetry.Backlog(db), reader.Collect(w.t.Context(), &metrics))
	return some(metrics.ScopeMetrics, err)
}
