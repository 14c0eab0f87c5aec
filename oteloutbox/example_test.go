package oteloutbox_test

import (
	"context"
	"log/slog"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"gorm.io/gorm"
)

func Example() {
	var db *gorm.DB // from gorm.Open

	tel, err := oteloutbox.New(oteloutbox.Options{}) // the global providers
	check(err)
	check(db.Use(outbox.Plugin{Instrument: tel})) // traces and metrics of this process
	check(tel.Backlog(db))                        // backlog metrics: in workers, and in one other process
}

// Quiet drops the spans of polling if GORM is traced too. Handler adds the trace and span IDs to
// the log.
func ExampleQuiet() {
	var (
		ctx context.Context
		db  *gorm.DB
		cfg outbox.ProcessorConfig
	)
	cfg.Logger = slog.New(oteloutbox.Handler(slog.Default().Handler()))
	processor, err := outbox.NewProcessor(db, cfg)
	check(err)
	check(processor.Run(oteloutbox.Quiet(ctx)))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
