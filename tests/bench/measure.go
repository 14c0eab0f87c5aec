package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/gorm-outbox/outbox/tests/bench/internal/workload"
)

// measureOn measures the cases of an engine, and adds the facts about its server to environment.
// The server runs only meanwhile, so that its background work does not disturb other engines.
func (o options) measureOn(
	ctx context.Context, engine server.Engine, environment map[string]string,
) (samples report.Samples, err error) {
	cases := slices.DeleteFunc(slices.Clone(o.cases), func(c workload.Case) bool {
		return c.Engine != engine || len(o.taking(c)) == 0
	})
	if len(cases) == 0 || ctx.Err() != nil {
		return nil, nil
	}
	srv, stop, err := startServer(ctx, engine, o.dsn)
	if err != nil {
		return nil, err
	}
	defer stop()
	facts, err := srv.Facts(ctx)
	if err != nil {
		return nil, err
	}
	for name, value := range facts {
		environment[string(engine)+" "+name] = value
	}
	for _, c := range cases {
		samples = append(samples, o.measure(ctx, srv, c)...)
	}
	return samples, nil
}

// taking returns the contenders to measure in a case.
func (o options) taking(c workload.Case) []contender.Definition {
	return slices.DeleteFunc(slices.Clone(o.contenders), func(d contender.Definition) bool {
		return !d.In(c.Case) || o.quick && !workload.Summary().Needs(c.Case, d.Name)
	})
}

// measure runs all repetitions of a case and prints its table. In each repetition every contender
// runs once.
func (o options) measure(ctx context.Context, srv server.Server, c workload.Case) report.Samples {
	taking := o.taking(c)
	var samples report.Samples
	runs := o.runs
	if c.Once {
		runs = 1
	}
	for run := range runs {
		for _, d := range o.turns(taking, run) {
			if ctx.Err() != nil {
				break
			}
			began := time.Now()
			sample := c.Measure(ctx, srv, d, o.sizes, run+1)
			samples = append(samples, sample)
			tell(sample, time.Since(began))
		}
	}
	if len(samples) > 0 {
		fmt.Println(c.Render(samples, report.ByPosition(contenderNames())))
	}
	return samples
}

// turns returns the contenders of a repetition. The order rotates, so that none always runs after
// the same other one. The earlier build of a contender runs next to it, first in every other run.
func (o options) turns(taking []contender.Definition, run int) (turns []contender.Definition) {
	for i := range taking {
		d := taking[(run+i)%len(taking)]
		turns = append(turns, d)
		if o.before != "" && d.Ours() {
			turns = append(turns, d)
			turns[len(turns)-1-run%2].Before = o.before
		}
	}
	return turns
}

// tell prints the progress to stderr, separate from the tables.
func tell(s report.Sample, took time.Duration) {
	text := "ok"
	if s.Problem != "" {
		text = strings.ReplaceAll(s.Problem, "\n", "\n\t")
	}
	fmt.Fprintf(
		os.Stderr, "%s %s, run %d, %.1f s: %s\n", s.Case, s.Contender, s.Run, took.Seconds(), text,
	)
}
