package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// backlog is a table full of due messages, and workers whose connections a test cuts while they
// drain it.
type backlog struct {
	*rig.Rig
	proxy *proxy.Proxy
	sent  atomic.Int64 // deliveries, repeats included
}

const cutPoll = 50 * time.Millisecond

// newBacklog starts workers on pools of their own, as other processes would have.
func newBacklog(t *testing.T, workers, messages int, tt cutCase) *backlog {
	b := &backlog{Rig: rig.New(t)}
	var err error
	b.proxy, err = proxy.New(b.Addr())
	require.NoError(t, err)
	t.Cleanup(b.proxy.Close)
	b.proxy.Delay(2 * time.Millisecond)
	b.Enqueue(messages, outbox.Message{})
	transport := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		b.sent.Add(1)
		return "", nil
	})
	cfg := outbox.ProcessorConfig{
		PollInterval: cutPoll, Lease: shortLease, BatchSize: tt.batch,
		Topics: map[string]outbox.TopicConfig{rig.Orders: {Transport: transport, AtMostOnce: tt.atMostOnce}},
	}
	for range workers {
		b.Start(b.Processor(b.Open(rig.Through(b.proxy.Addr())), cfg))
	}
	return b
}

// claimable counts what a claim could take now.
func (b *backlog) claimable() int {
	b.Helper()
	return b.Count(`sent_at IS NULL AND dead_at IS NULL AND due_at <= statement_timestamp()
		AND (leased_until IS NULL OR leased_until <= statement_timestamp())`)
}

// requireLive fails when records are claimable and nothing is delivered for far longer than a
// worker may rest. It counts its own queries, at least rig.Tick apart, instead of seconds, so that
// a busy machine slows the test as much as the worker.
func (b *backlog) requireLive(stop func() bool) {
	b.Helper()
	const limit = int((20*cutPoll + 2*time.Second) / rig.Tick)
	sent, idle := b.sent.Load(), 0
	for stopped := false; !stopped; {
		before := sent
		b.Await("progress of a drain", func() bool {
			b.Helper()
			if now := b.sent.Load(); now != sent || b.claimable() == 0 {
				sent, idle = now, 0
			}
			idle++
			require.Less(b, idle, limit, "records are due and nothing is sent")
			stopped = stop()
			return stopped || sent > before
		})
	}
}

// cutCase is how a worker claims.
type cutCase struct {
	batch      int
	atMostOnce bool
}

// With batches of 100, claims that fail together can hold all capacity of a worker.
var cutCases = map[string]cutCase{
	"defaults": {}, "batches of 100": {batch: 100}, "at most once": {atMostOnce: true},
}

// Every connection of the workers is cut several times while they drain a backlog. Each cut fails
// some of the claims in flight and leaves others without an answer.
func TestADrainGoesOnAfterConnectionsAreCut(t *testing.T) {
	for name, tt := range cutCases {
		for _, workers := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s, %d workers", name, workers), func(t *testing.T) {
				t.Parallel()
				const messages = 5000
				b := newBacklog(t, workers, messages, tt)
				for n := range int64(12) {
					b.Await("some deliveries", func() bool { return b.sent.Load() > n*messages/40 })
					rig.Pass(time.Duration(rand.IntN(20)) * time.Millisecond)
					b.proxy.Cut()
				}
				b.requireLive(func() bool { return b.Count("sent_at IS NULL AND dead_at IS NULL") == 0 })
				b.Enqueue(1, outbox.Message{Type: "after"})
				b.Await(
					"a message after the drain is sent",
					func() bool { return b.Count("type = 'after' AND status = 'sent'") == 1 },
				)
			})
		}
	}
}

// The waits of a worker grow while the database is away, and the outage has one line in the log.
func TestAnOutageIsLoggedOnce(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	p, err := proxy.New(r.Addr())
	require.NoError(t, err)
	t.Cleanup(p.Close)
	log := &lockedBuffer{}
	worker := r.Processor(r.Open(rig.Through(p.Addr())), outbox.ProcessorConfig{
		PollInterval: 20 * time.Millisecond, Logger: slog.New(slog.NewJSONHandler(log, nil)),
	})
	p.Refuse(true)
	p.Cut()
	r.Start(worker)
	rig.Pass(4 * time.Second)
	const started = 1 // line of Run
	require.Equal(t, started+1, strings.Count(log.String(), "\n"), log.String())
	require.Contains(t, log.String(), `"error":"connection_reset"`)

	p.Refuse(false)
	r.Enqueue(1, outbox.Message{})
	r.Await("the message is sent", func() bool { return r.Count("status = 'sent'") == 1 })
	require.Equal(t, started+2, strings.Count(log.String(), "\n"), log.String())
	var last struct {
		Msg    string
		Failed int
	}
	require.NoError(t, json.Unmarshal([]byte(strings.Split(log.String(), "\n")[started+1]), &last))
	require.Equal(t, "outbox: database recovered", last.Msg)
	require.Less(t, last.Failed, 12, "its waits grow to a second")
}

// lockedBuffer is a log that a test reads while it is written.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
