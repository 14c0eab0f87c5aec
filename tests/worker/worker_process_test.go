package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

const workerName = "processor"

// workerConfig configures a worker process.
type workerConfig struct {
	DSN, Journal, Owner    string
	Topics                 []string
	BatchSize, Concurrency int
	Lease, Timeout, Poll   time.Duration
	StopTimeout            time.Duration // if set, SIGTERM also ends Run
	Once                   bool          // one round, whose Summary is printed; else Run until standard input ends
	Hang                   bool          // the handler never comes back
	HangType               string        // the handler never comes back for messages of this type
	Work                   time.Duration // how long the handler takes; zero: 1 to 5 ms
}

// runWorker is the main function of a worker process.
func runWorker() error {
	var cfg workerConfig
	if err := rig.ReadConfig(&cfg); err != nil {
		return err
	}
	db, err := rig.OpenWorker(cfg.DSN)
	if err != nil {
		return err
	}
	j, err := rig.OpenJournal(cfg.Journal)
	if err != nil {
		return err
	}
	transports := map[string]outbox.Transport{}
	for _, topic := range cfg.Topics {
		transports[topic] = j.Transport(cfg.Owner, cfg.deliver)
	}
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: transports, BatchSize: cfg.BatchSize, Concurrency: cfg.Concurrency, Owner: cfg.Owner,
		Lease: cfg.Lease, Timeout: cfg.Timeout, PollInterval: cfg.Poll, StopTimeout: cfg.StopTimeout,
	})
	if err != nil {
		return err
	}
	if cfg.Once {
		return json.NewEncoder(os.Stdout).Encode(p.ProcessOnce(context.Background()))
	}
	ctx := rig.WorkerContext()
	if cfg.StopTimeout > 0 {
		var stop func()
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGTERM)
		defer stop()
	}
	return p.Run(ctx)
}

func (c workerConfig) deliver(_ context.Context, d outbox.Delivery) (string, error) {
	if c.Hang || c.HangType != "" && d.Type == c.HangType {
		select {}
	}
	if c.Work > 0 {
		rig.Pass(c.Work)
	} else {
		rig.Pass(time.Millisecond + rand.N(4*time.Millisecond))
	}
	return c.Owner, nil
}

// workerProcess is a worker process that the test controls.
type workerProcess struct {
	r      *rig.Rig
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout bytes.Buffer
	ended  chan error
}

func startWorker(r *rig.Rig, cfg workerConfig) *workerProcess {
	r.Helper()
	cfg.DSN = r.DSN
	if cfg.Topics == nil {
		cfg.Topics = []string{rig.Orders}
	}
	cmd, err := rig.Command(workerName, cfg)
	require.NoError(r, err)
	c := &workerProcess{r: r, cmd: cmd, ended: make(chan error, 1)}
	c.cmd.Stdout, c.cmd.Stderr = &c.stdout, os.Stderr
	c.stdin, err = c.cmd.StdinPipe()
	require.NoError(r, err)
	require.NoError(r, c.cmd.Start())
	go func() { c.ended <- c.cmd.Wait() }()
	r.Cleanup(func() { _ = c.cmd.Process.Kill() }) // fails when it has ended as it should
	return c
}

// kill ends the process as kill -9 does.
func (c *workerProcess) kill() {
	c.r.Helper()
	require.NoError(c.r, c.cmd.Process.Kill())
	require.Error(c.r, rig.Wait(c.r, "the end of a killed worker process", c.ended))
}

// stop ends Run in the process and waits for its exit, which fails if the race detector found
// something.
func (c *workerProcess) stop() {
	c.r.Helper()
	_ = c.stdin.Close()
	require.NoError(c.r, rig.Wait(c.r, "the end of a worker process", c.ended))
}

// summary waits for the round of the process and returns its counts.
func (c *workerProcess) summary() (s outbox.Summary) {
	c.r.Helper()
	require.NoError(c.r, rig.Wait(c.r, "the end of a worker process", c.ended))
	require.NoError(c.r, json.Unmarshal(c.stdout.Bytes(), &s))
	return s
}
