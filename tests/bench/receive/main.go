// Command receive compares Receive with Watermill's subscribers and with plain loops. Run it with
// make bench-receive. The README of tests/bench describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
)

// The contenders.
const (
	receive1      = "receive-1"    // with the default Concurrency
	receive12     = "receive-12"   // with a Concurrency of 12
	instrumented  = "receive-otel" // like receive1, with an Instrument that samples no trace
	plainLoop     = "loop"
	withWatermill = "watermill"
)

// A workload is a backlog, and the work that each of its events takes.
type workload struct {
	name       string // also that of its topic or queue
	rabbitMQ   bool
	partitions int // 1 for a queue
	events     int
	largeSize  int           // in bytes, if the events are large; each is then a batch of its own
	roundTrip  time.Duration // to Kafka
	work       time.Duration
	warmUp     time.Duration // from the first event on
	maxRuns    int           // if positive, it limits -runs
	contenders []string
}

var workloads = []workload{
	{
		name: "kafka-10ms", partitions: 12, events: 100_000, work: 10 * time.Millisecond,
		warmUp: time.Second, contenders: []string{receive1, receive12, withWatermill},
	},
	{
		name: "kafka-far", partitions: 12, events: 12_000, largeSize: 10_000,
		roundTrip: 20 * time.Millisecond, work: 10 * time.Millisecond,
		warmUp: 3 * time.Second, contenders: []string{receive12, withWatermill},
	},
	{
		name: "kafka", partitions: 12, events: 100_000, warmUp: time.Second,
		contenders: []string{receive1, instrumented, plainLoop, receive12, withWatermill},
	},
	{
		name: "rabbitmq", rabbitMQ: true, partitions: 1, events: 10_000, warmUp: time.Second,
		contenders: []string{receive1, plainLoop, withWatermill},
	},
	{
		// Memory keeps growing for a while, so each run is long.
		name: "kafka-150", partitions: 150, events: 1_000_000, maxRuns: 5,
		warmUp: 20 * time.Second, contenders: []string{receive1, plainLoop, withWatermill},
	},
}

var (
	names = flag.String("workloads", "kafka-10ms,kafka-far,kafka,rabbitmq,kafka-150",
		"what to measure")
	runs     = flag.Int("runs", 7, "measurements of each contender; at most 5 in kafka-150")
	duration = flag.Duration("duration", 2*time.Second, "how long a measurement takes")
	size     = flag.Float64("size", 1, "a factor for the number of events in each backlog")
	batch    = flag.Int("batch", 1000, "events that Kafka's producer sends at once")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var err error
	if flag.Arg(0) == consumerCommand {
		err = runConsumer(ctx, flag.Arg(1))
	} else {
		err = compare(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func compare(ctx context.Context) error {
	var chosen []workload
	for name := range strings.SplitSeq(*names, ",") {
		i := slices.IndexFunc(workloads, func(w workload) bool { return w.name == name })
		if i < 0 {
			return fmt.Errorf("unknown workload %q; see -h", name)
		}
		w := workloads[i]
		w.events = int(float64(w.events) * *size)
		chosen = append(chosen, w)
	}
	if *runs < 1 || *duration <= 0 || *size <= 0 || *batch < 1 {
		return errors.New("-runs, -duration, -size and -batch must be positive")
	}
	var s servers
	defer s.stop()
	if err := s.start(ctx, chosen); err != nil {
		return err
	}
	var samples report.Samples
	for run := range *runs {
		for _, w := range chosen {
			if w.maxRuns > 0 && run >= w.maxRuns {
				continue
			}
			for turn := range w.contenders {
				name := w.contenders[(turn+run)%len(w.contenders)]
				values, err := s.measure(ctx, w, name)
				if err != nil {
					return fmt.Errorf("%s in the workload %s: %w", name, w.name, err)
				}
				log.Printf("run %d, %s, %s: %.0f events/s, %.0f µs, %.0f MiB",
					run, w.name, name, values[perSecond], values[cpuTime], values[peakMemory])
				samples = append(samples,
					report.Sample{Case: w.name, Contender: name, Run: run, Values: values})
			}
		}
	}
	fmt.Printf("\n%s\n%s", overview.Render(samples), report.RenderOutcomes(samples.Judge(targets)))
	return nil
}
