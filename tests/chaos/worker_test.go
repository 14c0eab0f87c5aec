package chaos

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/chaos"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

const (
	chaosWorkerName = "chaos"
	chaosLease      = 5 * time.Second
	chaosTimeout    = 1500 * time.Millisecond
	chaosMaxBytes   = 1 << 20
)

// chaosWorkerConfig configures a worker process of a chaos run.
type chaosWorkerConfig struct {
	Name           string        // of this process: its leases' owner and its sessions' application
	DSN, Addr      string        // the outbox's database, and the proxy to reach it by
	Sink           string        // where deliveries are noted
	Rounds, Simple bool          // ProcessOnce instead of Run; the simple protocol
	Batch, At      int           // how many it claims, and delivers at a time
	PerCall        int           // how many messages a call takes; zero: one, without outbox.Batch
	Idle           int           // connections that it opens before it works; zero: as it needs them
	Zone           string        // of its sessions; its own is in its environment
	Clock          time.Duration // how wrong its clock is to be
	Log            bool          // to standard error
}

// chaosWorker is the main function of a worker process. It runs two processors, because one with a
// topic that is delivered at most once claims nothing ahead.
func chaosWorker() error {
	var cfg chaosWorkerConfig
	if err := rig.ReadConfig(&cfg); err != nil {
		return err
	}
	sink, err := openSink(cfg.Sink)
	if err != nil {
		return err
	}
	if off, err := sink.clockOff(); err != nil {
		return err
	} else if (off - cfg.Clock).Abs() > time.Minute {
		return fmt.Errorf(
			"the clock is off by %v and not by %v: build the test as scripts/soak.sh does", off, cfg.Clock,
		)
	}
	w := &chaosWork{cfg: cfg, sink: sink, report: chaos.Report{Attempts: map[outbox.Status]int{}}}
	db, err := cfg.open(slowness{sink: sink, worker: cfg.Name})
	if err != nil {
		return err
	}
	ctx := rig.WorkerContext()
	go w.watch(ctx)
	var work sync.WaitGroup
	for _, topic := range []string{chaos.Orders, chaos.Once} {
		transport, err := w.transport()
		if err != nil {
			return err
		}
		p, err := outbox.NewProcessor(db, w.processorConfig(topic, transport))
		if err != nil {
			return err
		}
		work.Go(func() { w.run(ctx, p) })
	}
	work.Wait()
	return json.NewEncoder(os.Stdout).Encode(w.report)
}

// open connects to the outbox through the worker's proxy; the database may be down at the time.
func (cfg chaosWorkerConfig) open(tracer pgx.QueryTracer) (*gorm.DB, error) {
	config, err := pgx.ParseConfig(cfg.DSN)
	if err != nil {
		return nil, err
	}
	config.Tracer = tracer
	rig.Through(cfg.Addr)(config)
	rig.Setting("application_name", cfg.Name)(config)
	rig.Setting("timezone", cfg.Zone)(config)
	if cfg.Simple {
		rig.ExecMode(pgx.QueryExecModeSimpleProtocol)(config)
	}
	pool := stdlib.OpenDB(*config)
	pool.SetMaxOpenConns(max(8, cfg.Idle))
	pool.SetMaxIdleConns(max(8, cfg.Idle))
	if err := fillPool(pool, cfg.Idle); err != nil {
		return nil, err
	}
	db, err := gorm.Open(
		postgres.New(postgres.Config{Conn: pool}), &gorm.Config{Logger: logger.Discard, DisableAutomaticPing: true},
	)
	if err != nil {
		return nil, err
	}
	return db, db.Use(outbox.Plugin{SkipMigrate: true})
}

// fillPool opens so many connections, and leaves them idle.
func fillPool(pool *sql.DB, conns int) error {
	for range conns {
		conn, err := pool.Conn(context.Background())
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	return nil
}

// chaosWork is a worker process at work.
type chaosWork struct {
	cfg   chaosWorkerConfig
	sink  *sink
	calls atomic.Int64

	mu     sync.Mutex
	report chaos.Report
}

// transport returns w, or a transport that takes several messages that end soon in a call.
func (w *chaosWork) transport() (outbox.Transport, error) {
	if w.cfg.PerCall == 0 {
		return w, nil
	}
	return outbox.Batch(outbox.BatchConfig{Size: w.cfg.PerCall, Group: alone, Keyed: !w.cfg.Rounds}, w.sendBatch)
}

// alone returns the same for all messages except those that would take their neighbours' time.
func alone(d outbox.Delivery) string {
	content, err := outbox.Decode[chaos.Content](d)
	if err != nil {
		return ""
	}
	switch content.Behaviour(d.Attempt) {
	case chaos.Quick, chaos.Slow, chaos.Refuser, chaos.Never:
		return ""
	default:
		return d.MessageID
	}
}

func (w *chaosWork) sendBatch(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
	if len(ds) == 1 {
		id, err := w.Send(ctx, ds[0])
		return []outbox.BatchResult{{ExternalID: id}}, err
	}
	results := make([]outbox.BatchResult, len(ds))
	var all sync.WaitGroup
	for i, d := range ds {
		all.Go(func() { results[i].ExternalID, results[i].Err = w.Send(ctx, d) })
	}
	all.Wait()
	return results, nil
}

func (w *chaosWork) processorConfig(topic string, transport outbox.Transport) outbox.ProcessorConfig {
	cfg := outbox.ProcessorConfig{
		Topics:    map[string]outbox.TopicConfig{topic: {Transport: transport, AtMostOnce: topic == chaos.Once}},
		BatchSize: w.cfg.Batch, Concurrency: w.cfg.At, Lease: chaosLease, Timeout: chaosTimeout, Owner: w.cfg.Name,
		MaxBytes:     chaosMaxBytes,
		Backoff:      policy.Backoff{Base: 100 * time.Millisecond, Max: time.Second},
		PollInterval: 50 * time.Millisecond,
		OnEvent:      rig.OnAttempt(w.attempted),
	}
	if w.cfg.Log {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("worker", w.cfg.Name)
	}
	return cfg
}

// run works until ctx ends.
func (w *chaosWork) run(ctx context.Context, p *outbox.Processor) {
	if !w.cfg.Rounds {
		_ = p.Run(ctx)
		return
	}
	for ctx.Err() == nil {
		s := p.ProcessOnce(ctx)
		w.count(func(r *chaos.Report) { r.Add(s) })
		if s.Claimed == 0 {
			rig.Pass(20 * time.Millisecond)
		}
	}
}

func (w *chaosWork) count(f func(*chaos.Report)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.report)
}

func (w *chaosWork) attempted(a outbox.Attempt) {
	w.count(func(r *chaos.Report) {
		r.Attempts[a.Status]++
		if a.Code == "still_running" {
			r.NotStarted++
		}
	})
}

// Send is the transport: it does what the message says, and notes when that began and ended.
func (w *chaosWork) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	content, err := outbox.Decode[chaos.Content](d)
	if err != nil {
		return "", err
	}
	id := fmt.Sprintf("%s-%d", w.cfg.Name, w.calls.Add(1))
	behaviour := content.Behaviour(d.Attempt)
	if err := w.sink.begin(id, w.cfg.Name, d, content.Fact, behaviour); err != nil {
		w.count(func(r *chaos.Report) { r.Unnoted++ })
		w.sink.end(id, chaos.Refused)
		return "", &policy.Failure{Category: policy.CategoryNetwork, Code: "sink", Err: err}
	}
	outcome, err := perform(ctx, behaviour)
	w.sink.end(id, outcome)
	if outcome == chaos.Panicked {
		panic("as planned")
	}
	return id, err
}

// perform does what the provider and the network do.
func perform(ctx context.Context, b chaos.Behaviour) (chaos.Outcome, error) {
	work := time.Millisecond + rand.N(4*time.Millisecond)
	switch b {
	case chaos.Slow:
		work = 100*time.Millisecond + rand.N(400*time.Millisecond)
	case chaos.Refuser:
		return chaos.Refused, &policy.Failure{Category: policy.CategoryNetwork, Code: "refused"}
	case chaos.Never:
		return chaos.Rejected, &policy.Failure{Category: policy.CategoryRejected}
	case chaos.Panics:
		return chaos.Panicked, nil
	case chaos.Hangs, chaos.Loses:
		<-ctx.Done()
		return chaos.TimedOut, ctx.Err()
	case chaos.Stuck:
		rig.Pass(chaosTimeout + time.Second + rand.N(2*time.Second))
		return chaos.Accepted, nil
	}
	select {
	case <-time.After(work):
		return chaos.Accepted, nil
	case <-ctx.Done():
		return chaos.TimedOut, ctx.Err()
	}
}

// A worker that got no time to run for so long says so: its lease may have ended meanwhile.
const (
	stallTick  = 50 * time.Millisecond
	stallWorth = 400 * time.Millisecond
)

func (w *chaosWork) watch(ctx context.Context) {
	last := time.Now()
	for ctx.Err() == nil {
		rig.Pass(stallTick)
		now := time.Now()
		if lasted := now.Sub(last); lasted > stallWorth {
			w.sink.span(stalled, w.cfg.Name, lasted)
			now = time.Now()
		}
		last = now
	}
}

// readReport reads what a worker process printed. It returns nil if the process could not print.
func readReport(stdout *bytes.Buffer) (*chaos.Report, error) {
	report := &chaos.Report{}
	err := json.Unmarshal(stdout.Bytes(), report)
	if errors.Is(err, io.EOF) || stdout.Len() == 0 {
		return nil, nil
	}
	return report, err
}
