// Command bench compares this library with similar libraries and with the limits of the database.
// It measures all of them in one run, on one server for each engine. It prints tables, ratios and
// the results for the targets. The exit status is 1 if a contender lost or repeated a message.
//
//	go run . -quick
//	go run . -workloads A,C1 -contenders outbox,raw-lease -runs 5 -json result.json
//
// README.md explains the workloads.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
	"github.com/gorm-outbox/outbox/tests/bench/internal/workload"
)

func main() {
	if trial.IsChild() {
		os.Exit(trial.Child())
	}
	o, err := parseOptions(os.Args[1:], os.Stderr)
	if err != nil {
		os.Exit(2) // parseOptions has printed the error
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	fmt.Println(renderContenders(o.contenders))
	environment := describe()
	var samples report.Samples
	for _, engine := range []server.Engine{server.PostgreSQL, server.MySQL, server.MariaDB} {
		measured, err := o.measureOn(ctx, engine, environment)
		if err != nil {
			return err
		}
		samples = append(samples, measured...)
	}
	fmt.Println(renderEnvironment(environment))
	if o.quick {
		fmt.Println(workload.Summary().Render(samples))
	}
	if o.before != "" {
		fmt.Println(samples.RenderChanges(workload.Compared))
	}
	outcomes := samples.Judge(workload.Targets())
	if len(outcomes) > 0 {
		fmt.Println(report.RenderOutcomes(outcomes))
	}
	document := report.Document{
		Environment: environment, Options: o.given, Summaries: samples.Summaries(),
		Targets: outcomes, Samples: samples,
	}
	if err := o.writeJSON(document); err != nil {
		return err
	}
	if err := o.writePage(ctx, samples); err != nil {
		return err
	}
	return samples.Problems()
}
