package mix

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The regular messages come in waves. The backlog has its own type.
const (
	waves    = 3
	waveSize = 10
	hugeSize = 1200

	backlogTenant = "noisy"
	backlogType   = "newsletter"
)

// run is one life of an application: its processes, its messages and their provider.
type run struct {
	*provider
	db         *virtual.Database
	app        *gorm.DB // the operator's handle
	processes  []*process
	running    sync.WaitGroup
	all        []*message // in the order of their ids
	began      time.Time
	processors atomic.Int64 // that have been created
}

type process struct {
	owner  string
	handle *gorm.DB
	killed *atomic.Bool
	stop   context.CancelFunc
	calls  atomic.Int64

	processor *outbox.Processor // nil: the next run needs a new one
	sending   map[string]int    // the topic's messages in calls, by tenant; under the provider's lock
}

// withRun starts the processes, and stops them after the scenario.
func withRun(t *testing.T, c config, db *virtual.Database, scenario func(*run)) {
	r := &run{db: db, provider: &provider{
		config: c, t: t, messages: map[int64]*message{}, callKeys: map[string]bool{},
		providerKeys: map[string]*message{}, routed: map[string]bool{},
	}}
	r.app, _ = c.connect(db)
	defer func() {
		for _, p := range r.processes {
			p.stop()
		}
		r.running.Wait()
		for _, problem := range r.problems[:min(len(r.problems), 5)] {
			t.Error(problem)
		}
		if len(r.problems) > 5 {
			t.Errorf("and %d more", len(r.problems)-5)
		}
	}()
	for range c.Processes {
		r.startProcess()
	}
	r.began = time.Now()
	scenario(r)
}

func (r *run) startProcess() {
	ctx, stop := context.WithCancel(context.Background())
	p := &process{owner: fmt.Sprint("process-", len(r.processes)), stop: stop, sending: map[string]int{}}
	p.handle, p.killed = r.connect(r.db)
	r.processes = append(r.processes, p)
	cfg := r.processorConfig(p)
	r.running.Go(func() {
		for ctx.Err() == nil && r.work(ctx, p, cfg) {
		}
	})
}

// work runs one processor until it is replaced, and reports whether it worked without an error.
func (r *run) work(ctx context.Context, p *process, cfg outbox.ProcessorConfig) bool {
	var err error
	if p.processor == nil || r.Jobs || r.Deploys {
		r.processors.Add(1)
		p.processor, err = outbox.NewProcessor(p.handle, cfg)
	}
	if !assert.NoError(r.t, err) {
		return false
	}
	processor := p.processor
	life := ctx
	if r.Deploys {
		var cancel context.CancelFunc
		life, cancel = context.WithTimeout(ctx, deployEvery)
		defer cancel()
	}
	if r.Scheduler {
		processor.ProcessAll(life)
		r.checkStop(life, p)
		select {
		case <-time.After(interval):
		case <-ctx.Done():
		}
	} else {
		err = processor.Run(life)
		r.checkStop(life, p)
	}
	if ctx.Err() != nil {
		return false
	}
	totals := processor.Totals()
	if r.StalledCommits {
		return assert.NoError(r.t, err)
	}
	return assert.NoError(r.t, err) && assert.Zero(r.t, totals.Lost+totals.Errors, "%v", totals)
}

// checkStop checks that a processor with a StopTimeout has stopped in time and left no lease.
func (r *run) checkStop(life context.Context, p *process) {
	if r.StopTimeout == 0 {
		return
	}
	deploy, _ := life.Deadline()
	assert.Less(r.t, time.Since(deploy), r.StopTimeout+2*time.Second, "stop: %s is late", p.owner)
	var leased int64
	assert.NoError(r.t, r.app.Table("outbox").Where("status = 'processing' AND lease_owner = ?", p.owner).Count(&leased).Error)
	assert.Zero(r.t, leased, "stop: %s has left leases", p.owner)
}

func (r *run) processorConfig(p *process) outbox.ProcessorConfig {
	send := func(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
		if p.killed.Load() {
			return nil, net.ErrClosed
		}
		p.calls.Add(1)
		r.countSending(p, ds, 1)
		defer r.countSending(p, ds, -1)
		return r.call(ctx, p, ds)
	}
	single := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		results, err := send(ctx, []outbox.Delivery{d})
		if err != nil {
			return "", err
		}
		return "", results[0].Err
	})
	var transport outbox.Transport = single
	if r.Batch > 0 {
		var err error
		transport, err = outbox.Batch(r.batchConfig(), send)
		require.NoError(r.t, err)
	}
	cfg := outbox.ProcessorConfig{
		Topics:      map[string]outbox.TopicConfig{topic: r.topicConfig(transport, r.before)},
		Transports:  map[string]outbox.Transport{otherTopic: single},
		Concurrency: r.Senders, BatchSize: r.ClaimSize, PollInterval: poll, Lease: lease, StopTimeout: r.StopTimeout,
		Backoff: policy.Backoff{Base: 2500 * time.Millisecond, Max: 2500 * time.Millisecond},
		Owner:   p.owner, Logger: slog.New(slog.DiscardHandler),
	}
	if r.Route {
		cfg.Transports[copiesTopic] = outbox.TransportFunc(r.acceptCopy)
	}
	if r.Retention {
		cfg.Retention = outbox.Retention{Sent: time.Second, Sink: func(tx *gorm.DB, _ []outbox.Record) error {
			return tx.Exec("SELECT 1").Error
		}}
	}
	return cfg
}

// countSending counts the messages of a call as it begins or ends, and checks PerTenant.
func (r *run) countSending(p *process, ds []outbox.Delivery, change int) {
	if r.PerTenant == 0 || ds[0].Topic != topic {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range ds {
		p.sending[d.TenantID] += change
		if n := p.sending[d.TenantID]; n > r.PerTenant {
			r.problem("limit: %s sends %d messages of tenant %q at once", p.owner, n, d.TenantID)
		}
	}
}

func (r *run) enqueue(ms ...*message) {
	handle := r.app
	if r.WakeUps {
		handle = r.processes[len(r.processes)-1].handle
	}
	r.enqueueOn(handle, ms...)
}

func (r *run) enqueueOn(handle *gorm.DB, ms ...*message) {
	messages := make([]outbox.Message, len(ms))
	for i, m := range ms {
		if r.OwnIDs {
			m.MessageID, m.IdempotencyKey = sharedID, m.name
		}
		if r.Bytes {
			m.Payload = outbox.Bytes{ContentType: "application/avro", Data: []byte("\x00\xff" + m.name)}
		}
		messages[i] = m.Message
	}
	receipts := rig.Enqueue(r.t, handle, messages...)
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, m := range ms {
		m.id, m.due = receipts[i].ID, time.Now()
		if m.ScheduledFor.After(m.due) {
			m.due = m.ScheduledFor
		}
		for _, e := range r.all {
			if m.OrderingKey != "" && e.OrderingKey == m.OrderingKey {
				m.earlier = append(m.earlier, e)
			}
		}
		r.messages[m.id] = m
		r.all = append(r.all, m)
	}
}

// waveTime returns when a wave is due. The waves alone never keep all senders busy.
func (r *run) waveTime(wave int) time.Time {
	const first = 2500 * time.Millisecond
	return r.began.Add(first + time.Duration(wave)*max(first, 6*r.CallTime))
}

// wave returns the regular messages of a wave. Its last two are for the other topic.
func (r *run) wave(wave int) []*message {
	ms := make([]*message, waveSize)
	for i := range ms {
		m := &message{name: fmt.Sprintf("message %d of wave %d", i, wave), Message: outbox.Message{
			Topic: topic, Type: "receipt", TenantID: fmt.Sprint("tenant-", i%3),
			Recipient: fmt.Sprint("customer-", i), ScheduledFor: r.waveTime(wave),
		}}
		if r.Keys && i < 7 {
			m.OrderingKey = fmt.Sprint("order-", i%3, "-", (i/6+wave/2)%2)
		}
		m.trait = pick(r.Seed, m.name, append(make([]trait, 12), flaky, deferred, unwanted, perishable)...)
		if i >= waveSize-2 {
			m.Topic, m.trait = otherTopic, plain
		}
		if !r.Before && (m.trait == deferred || m.trait == unwanted) {
			m.trait = plain
		}
		if r.SlowStatements && m.trait == perishable { // it would expire during its claim
			m.trait = plain
		}
		if m.trait == perishable {
			m.ExpiresAt = m.ScheduledFor.Add(time.Second)
		}
		ms[i] = m
	}
	return ms
}

// backlog returns the messages from..to-1 of the backlog, and marks those as bad that bad selects.
func (r *run) backlog(from, to int, bad func(i int) bool) (ms []*message) {
	for i := from; i < to; i++ {
		m := &message{name: fmt.Sprint("backlog message ", i), backlog: true, bad: bad(i), Message: outbox.Message{
			Topic: topic, Type: backlogType, TenantID: backlogTenant, Recipient: fmt.Sprint("reader-", i),
		}}
		if !r.OneTenant {
			m.TenantID = fmt.Sprint("tenant-", i%2)
		}
		switch {
		case i < r.Backlog && r.BacklogKeys > 0:
			m.OrderingKey = fmt.Sprint("list-", i%r.BacklogKeys)
		case i >= r.Backlog && r.Keys:
			m.OrderingKey = fmt.Sprint("list-", i)
		}
		ms = append(ms, m)
	}
	return ms
}

// traffic enqueues the waves. It calls begin before the first is due, and during before each.
func (r *run) traffic(begin func(*run), during func(*run, int)) {
	if r.Replace {
		r.replaceUpdates()
	}
	for wave := 0; r.Scheduled && wave < waves; wave++ {
		r.enqueue(r.wave(wave)...)
	}
	if begin != nil {
		begin(r)
	}
	for wave := range waves {
		time.Sleep(time.Until(r.waveTime(wave)))
		if !r.Scheduled {
			r.enqueue(r.wave(wave)...)
		}
		if during != nil {
			during(r, wave)
		}
	}
}

// await waits until a condition holds for every message. It returns the first for which it does not
// hold in time, or nil.
func (r *run) await(within time.Duration, holds func(*message) bool) *message {
	for deadline := time.Now().Add(within); ; time.Sleep(20 * time.Millisecond) {
		i := 0
		r.locked(func() { i = slices.IndexFunc(r.all, func(m *message) bool { return !holds(m) }) })
		if i < 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return r.all[i]
		}
	}
}

// mark changes the messages whose records match a condition.
func (r *run) mark(change func(*message), where string, args ...any) (count int) {
	var ids []int64
	require.NoError(r.t, r.app.Table("outbox").Where("topic <> ?", copiesTopic).Where(where, args...).Pluck("id", &ids).Error)
	r.locked(func() {
		for _, id := range ids {
			change(r.messages[id])
		}
	})
	return len(ids)
}

// fail ends the test because of a message, and adds what an operator would learn about it.
func (r *run) fail(m *message, format string, args ...any) {
	r.t.Helper()
	why, err := outbox.Explain(r.app, m.id)
	if err != nil {
		why = err.Error()
	}
	r.t.Fatalf("%s\n%v: %s", fmt.Sprintf(format, args...), m, why)
}
