// Package workload defines the measured cases, with one file for each kind, and the targets of this
// library.
package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/gorm-outbox/outbox/tests/bench/internal/trial"
)

// Sizes holds the amounts and durations of the measurements.
type Sizes struct {
	Messages   int           // messages in a drain and in a bulk enqueue
	Background int           // other rows in the table in F
	Scheduled  int           // the most scheduled messages in a case of W
	Period     time.Duration // duration of A and L8; L200, Q200, E and G take twice as long
	Quiet      time.Duration // duration of Q and W at five messages a second or none
	Settle     time.Duration // time for workers to start before L, E and G are measured
	Backlog    time.Duration // that the backlog of P takes at best
	Limit      time.Duration // time after which a drain is stopped
}

// Case is one kind of measurement.
type Case struct {
	report.Table
	Engine  server.Engine
	Once    bool          // it is not repeated
	delay   time.Duration // added to each round trip
	measure func(ctx context.Context, s *trial.Session, z Sizes) (values, error)
}

// values holds the numbers of one measurement by key.
type values = map[string]float64

// Keys of values.
const (
	Rate        = "rate"             // messages or transactions per second
	OfIdeal     = "of_ideal"         // the rate divided by senders ÷ mean send time
	ServerCPU   = "server_us"        // CPU of the whole server per message, in microseconds
	ClientCPU   = "client_us"        // CPU of the measuring processes per message, in microseconds
	Allocs      = "allocs"           // allocations of the measuring processes per message
	AllocBytes  = "alloc_bytes"      // allocated bytes per message
	WAL         = "wal_bytes"        // bytes of write-ahead log per message
	Statements  = "statements"       // SQL statements per message
	EmptyClaims = "empty_claims"     // claims that find nothing, per message
	P50         = "p50_ms"           // median in milliseconds
	P95         = "p95_ms"           // 95th percentile
	P99         = "p99_ms"           // 99th percentile
	Worst       = "max_ms"           // maximum
	First       = "rate_first"       // messages per second in the first round
	Second      = "rate_second"      // messages per second in the second round
	SecondFirst = "second_first"     // rate of the second round divided by that of the first
	LastFirst   = "last_first"       // rate of the last tenth of both rounds divided by the first
	StatementsS = "statements_per_s" // statements per second of an idle worker
	ServerCPUS  = "server_ms_per_s"  // CPU of the server in ms per second, with an idle worker
	ClientCPUS  = "client_ms_per_s"  // CPU of an idle worker in ms per second
)

// Compared are the keys by which a contender is compared with its earlier build.
var Compared = []string{
	Rate, First, Second, P50, P99, ServerCPU, ClientCPU, WAL, Statements, StatementsS,
}

// costColumns are the columns that most tables share.
var costColumns = []report.Column{
	{Title: "server µs", Key: ServerCPU}, {Title: "client µs", Key: ClientCPU},
	{Title: "allocs", Key: Allocs},
	{Title: "WAL B", Key: WAL}, {Title: "stmts", Key: Statements},
}

// All returns the cases in the order in which they are measured.
func All() []Case {
	local := slices.Concat(
		enqueues, bulks, drains, handlers, providers, latencies, backlogs, snapshots, idles, lives,
		bursts, claims,
	)
	moved := append([]Case{drains[0]}, lives...)
	return slices.Concat(
		on(server.PostgreSQL, 0, local), lights, waitings, on(server.PostgreSQL, roundTrip, moved),
		on(server.MySQL, 0, moved), on(server.MySQL, roundTrip, moved), on(server.MariaDB, 0, moved),
	)
}

// roundTrip is what the proxy adds to each round trip, as a network between zones does.
const roundTrip = time.Millisecond

// on returns cases for an engine and a delay. Their names say both, such as mysql-net-C1.
func on(engine server.Engine, delay time.Duration, cases []Case) []Case {
	cases = slices.Clone(cases)
	for i := range cases {
		c := &cases[i]
		c.Engine, c.delay = engine, delay
		if delay > 0 {
			c.Case = "net-" + c.Case
			c.About += fmt.Sprintf("; %v more for each round trip", delay)
		}
		if engine != server.PostgreSQL {
			c.Case = string(engine) + "-" + c.Case
			c.Against = slices.DeleteFunc(slices.Clone(c.Against), func(name string) bool {
				return name != plainGORM
			})
			c.Against = append(c.Against, rawMySQL)
		}
	}
	return cases
}

// Measure takes one measurement. It stores an error in the Problem of the sample.
func (c Case) Measure(
	ctx context.Context, srv server.Server, d contender.Definition, z Sizes, run int,
) report.Sample {
	sample := report.Sample{Case: c.Case, Contender: d.Name, Run: run}
	if d.Before != "" {
		sample.Contender = report.Before(d.Name)
	}
	err := func() (err error) {
		session, err := trial.Start(ctx, srv, d, c.delay)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, session.Close()) }()
		sample.Values, err = c.measure(ctx, session, z)
		return err
	}()
	if err != nil {
		sample.Problem = err.Error()
	}
	return sample
}

// costs returns the costs per message of a measurement with count messages.
func costs(m trial.Measured, count int) values {
	if count == 0 {
		return values{Rate: 0}
	}
	each := func(total float64) float64 { return total / float64(count) }
	v := values{
		Rate: float64(count) / m.Elapsed.Seconds(), ClientCPU: each(micros(m.CPU)),
		Allocs:     each(float64(m.Mallocs)),
		AllocBytes: each(float64(m.Bytes)), WAL: each(float64(m.Server.WAL)),
		Statements: each(float64(m.Server.Calls())),
	}
	if m.Server.KnowsCPU {
		v[ServerCPU] = each(micros(m.Server.CPU))
	}
	return v
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// prepare creates the schema and enqueues the given number of messages.
func prepare(ctx context.Context, s *trial.Session, messages int) error {
	return fill(ctx, s, trial.Task{Role: trial.Prepare, Setup: true, To: messages})
}

// prepareSent creates the schema and a table that has been quiet since it sent its messages.
func prepareSent(ctx context.Context, s *trial.Session, rows int) error {
	return prepareResting(ctx, s, contender.SentRows, rows)
}

// prepareResting creates the schema and rows of a kind, in a table that has been quiet since.
func prepareResting(
	ctx context.Context, s *trial.Session, kind contender.Background, rows int,
) error {
	_, err := s.Run(ctx, trial.Task{
		Role: trial.Prepare, Setup: true, Background: string(kind), Rows: rows,
	})
	if err != nil {
		return err
	}
	return s.Rest(ctx)
}

// fill enqueues messages and updates the statistics of the query planner, as autovacuum does in
// production.
func fill(ctx context.Context, s *trial.Session, task trial.Task) error {
	if _, err := s.Run(ctx, task); err != nil {
		return err
	}
	return s.Analyze(ctx)
}

// violation marks an error as incorrect behaviour of the contender.
func violation(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("incorrect: %w", err)
}
