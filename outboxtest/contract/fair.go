package contract

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var fairChecks = []check{
	{"delays no tenant for another's backlog", checkFair},
	{"knows every type of tenant", checkFairTypes},
	{"takes what one tenant has", checkFairAlone},
	{"agrees with policy.Decide", func(t *testing.T, db *gorm.DB) {
		checkDecide(t, db, false, 0, outbox.Plugin{Fair: true})
	}},
	{"delivers two backlogs and what is between them", checkFairRun},
	{"needs its index", checkFairIndex},
	{"leaves out tenants that are held", checkFairHeld},
	{"sends few messages of a tenant at the same time", checkPerTenant},
}

// of is a mail of a tenant.
func of(tenant, kind string) outbox.Message {
	m := mail(kind)
	m.TenantID = tenant
	return m
}

// checkFair enqueues one message for each of some tenants behind the backlog of two others. It comes
// in the next two rounds.
func checkFair(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Fair: true})
	var ms []outbox.Message
	for range 500 {
		ms = append(ms, of("", "backlog"), of("m", "backlog"))
	}
	enqueue(t, db, ms...)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.BatchSize = 50
	p := newProcessor(t, db, cfg)
	for n, tenant := range []string{"a", "m2", "z", "", "m"} {
		enqueue(t, db, of(tenant, fmt.Sprint("single-", n)))
		before := rec.Count()
		for range 2 {
			require.Equal(t, 50, p.ProcessOnce(context.Background()).Sent)
		}
		if tenant != "" && tenant != "m" {
			require.Contains(t, kinds(rec.Deliveries()[before:]), fmt.Sprint("single-", n))
		}
	}
	shares := map[string]int{}
	for _, d := range rec.Deliveries() {
		shares[d.TenantID]++
	}
	require.InDelta(t, shares[""], shares["m"], 60, "%v", shares)
}

// checkFairRun enqueues messages of other tenants while Run delivers the backlogs of two. Their tenants
// come before, between and after these.
func checkFairRun(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Fair: true, Tenant: outbox.TenantColumn{Name: "club", Type: "bigint"}})
	const backlog = 1000
	// Up to four batches wait for a sender, and four claims may have begun before the commit. Two
	// rounds later at the latest, each tenant has its turn.
	const most = (4 + 4 + 2) * 20
	var ms []outbox.Message
	for range backlog {
		ms = append(ms, of("5", "backlog"), of("10", "backlog"))
	}
	enqueue(t, db, ms...)
	var sent, committed atomic.Int64 // committed: how many had been sent when the single ones were committed
	var places sync.Map              // by tenant: how many messages were sent before its single one
	cfg := configure(outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		place := sent.Add(1)
		if d.Type == "single" {
			places.Store(d.TenantID, place)
		}
		if place == backlog/5 {
			err := db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.EnqueueAll(tx, []outbox.Message{of("-1", "single"), of("7", "single"), of("11", "single")})
				return err
			})
			committed.Store(sent.Load())
			return "", err
		}
		return "", nil
	}))
	cfg.BatchSize = 20
	startRun(t, db, cfg)
	for n := int64(100); n <= 2*backlog; n += 100 { // however slow the database is
		eventually(t, func() bool { return sent.Load() >= n }, "the backlogs move")
	}
	eventually(t, settled(t, db, 2*backlog+3), "all are sent")
	require.EqualValues(t, 2*backlog+3, sent.Load(), "each once")
	for _, tenant := range []string{"-1", "7", "11"} {
		place, _ := places.Load(tenant)
		require.Less(t, place.(int64)-committed.Load(), int64(most), tenant)
	}
}

func checkFairTypes(t *testing.T, db *gorm.DB) {
	ids := map[string][]string{
		"bigint": {"-5", "9", "10"},
		"uuid": {
			"00000000-0000-0000-0000-000000000000", "0190b5a4-7c1e-7d2a-8b00-1f2e3d4c5b6a",
			"f190b5a4-7c1e-7d2a-8b00-1f2e3d4c5b6a",
		},
	}
	plugins := []outbox.Plugin{
		{Table: "of_numbers", Fair: true, Tenant: outbox.TenantColumn{Name: "club", Type: "bigint"}},
		{Table: "of_uuids", Fair: true, Tenant: outbox.TenantColumn{Name: "club", Type: "uuid"}},
	}
	install(t, db, plugins...)
	for _, p := range plugins {
		for _, tenant := range ids[p.Tenant.Type] {
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := p.EnqueueAll(tx, []outbox.Message{of(tenant, "1"), of(tenant, "2")})
				return err
			}))
		}
		rec := outboxtest.NewRecorder()
		cfg := configure(rec)
		cfg.BatchSize = 2
		processor, err := p.NewProcessor(db, cfg)
		require.NoError(t, err)
		for range 3 {
			require.Equal(t, 2, processor.ProcessOnce(context.Background()).Sent)
		}
		require.Zero(t, processor.ProcessOnce(context.Background()).Claimed)
		requireFairJob(t, db, p, ids[p.Tenant.Type])
	}
}

// requireFairJob checks that a job with a rate reaches all tenants, wherever its walk starts.
func requireFairJob(t *testing.T, db *gorm.DB, p outbox.Plugin, tenants []string) {
	const each = 20 // together, more than one read of the index returns
	var messages []outbox.Message
	for _, tenant := range slices.Repeat(tenants, each) {
		messages = append(messages, of(tenant, "job"))
	}
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := p.EnqueueAll(tx, messages)
		return err
	}))
	job, err := p.NewProcessor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		messages[0].Topic: {Transport: outboxtest.NewRecorder(), Rate: policy.Rate{PerSecond: 1000}},
	}})
	require.NoError(t, err)
	summary := job.ProcessAll(t.Context())
	require.Zero(t, summary.Errors)
	require.Equal(t, len(messages), summary.Sent)
}

func checkFairAlone(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Fair: true})
	enqueue(t, db, mails(300)...)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.BatchSize = 100
	p := newProcessor(t, db, cfg)
	for range 3 {
		requireSummary(t, outbox.Summary{Claimed: 100, Sent: 100}, p.ProcessOnce(context.Background()))
	}
	requireSummary(t, outbox.Summary{}, p.ProcessOnce(context.Background()))
	stats, err := outbox.Stats(db)
	require.NoError(t, err)
	require.EqualValues(t, 300, stats[0].RecentSent)
}

func checkFairHeld(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Fair: true})
	enqueue(t, db, of("acme", "acme"), of("zoo", "zoo"))
	rec := outboxtest.NewRecorder()
	acme := outbox.Lane{Topic: topic, TenantID: "acme"}
	require.NoError(t, outbox.Pause(db, acme, outbox.PauseOptions{}))
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	_, err := outbox.Resume(db, acme)
	require.NoError(t, err)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	require.Equal(t, []string{"zoo", "acme"}, kinds(rec.Deliveries()))
}

// checkFairIndex installs a plugin that does not migrate on a table without the index.
func checkFairIndex(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Table: "plain"})
	require.NoError(t, db.Migrator().RenameTable("plain", "outbox"))
	install(t, db, outbox.Plugin{Fair: true, SkipMigrate: true})
	_, err := outbox.NewProcessor(db, configure(outboxtest.NewRecorder()))
	require.ErrorIs(t, err, outbox.ErrNotInstalled)
	require.ErrorContains(t, err, "outbox_fair")
	require.NoError(t, outbox.Migrate(db))
	newProcessor(t, db, configure(outboxtest.NewRecorder()))
}

// checkPerTenant delivers a tenant's backlog, with and without ordering keys, two messages at a time. The
// first two wait for each other, and the first of the other tenant for nobody.
func checkPerTenant(t *testing.T, db *gorm.DB) {
	plugins := []outbox.Plugin{{}, {Table: "fair_outbox", Fair: true}}
	install(t, db, plugins...)
	for _, p := range plugins {
		var ms []outbox.Message
		for n := range 60 {
			m := of("big", fmt.Sprint(n))
			if n%2 == 0 {
				m.OrderingKey = fmt.Sprint("key ", n%6)
			}
			ms = append(ms, m)
		}
		ms = append(ms, of("small", "60"))
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := p.EnqueueAll(tx, ms)
			return err
		}))
		transport := &perTenant{both: make(chan struct{}), last: map[string]int64{}}
		cfg := configure(transport)
		cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {Transport: transport, PerTenant: 2}}
		cfg.BatchSize, cfg.PollInterval = 20, 10*time.Millisecond
		processor, err := p.NewProcessor(db, cfg)
		require.NoError(t, err)
		s := processor.ProcessAll(context.Background())
		require.Equal(t, 61, s.Sent)
		require.Equal(t, s.Claimed, s.Sent+s.Held+s.Released, "no attempt fails")
		require.Equal(t, 2, transport.most)
	}
}

// perTenant is a transport that counts the messages of a tenant that are in flight. It refuses those of an
// ordering key that are out of order.
type perTenant struct {
	mu       sync.Mutex
	inFlight int
	most     int
	both     chan struct{} // closed when two messages are in flight
	last     map[string]int64
}

func (p *perTenant) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	if d.TenantID != "big" {
		return "", nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.OrderingKey != "" && d.ID <= p.last[d.OrderingKey] {
		return "", fmt.Errorf("%d after %d", d.ID, p.last[d.OrderingKey])
	}
	p.last[d.OrderingKey] = d.ID
	if p.inFlight++; p.inFlight == 2 && p.most < 2 {
		close(p.both)
	}
	p.most = max(p.most, p.inFlight)
	p.mu.Unlock()
	select {
	case <-p.both:
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.inFlight--
	return "", nil
}
