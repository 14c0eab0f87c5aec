package contract

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// holdChecks are about lanes that the answers of a provider have changed, and about rates.
var holdChecks = []check{
	{"is held for all when the provider asks for a wait", checkHold},
	{"whose hold is over does not hide a stall", checkHoldOver},
	{"of a tenant is held when the provider refuses the tenant", checkHoldTenant},
	{"of a tenant goes on at once when the first message is accepted", checkTenantGoesOn},
	{"stops while the provider fails", checkBreaker},
	{"is not held when the provider refuses every recipient", checkRefused},
	{"has a rate", checkRate},
	{"has a rate for each tenant", checkTenantRate},
	{"forgets the rates of idle tenants", checkIdleTenants},
	{"forgets the failures of tenants without messages", checkForgottenFailures},
	{"has a rate after years and after a clock that was ahead", checkRateClock},
}

// limited is a provider's answer that it wants no message for a while.
func limited(f policy.Failure) outboxtest.Result {
	f.Category, f.Code, f.RetryAfter = policy.CategoryRateLimited, "429", 10*time.Minute
	return outboxtest.Fail(f)
}

func checkHold(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("refused"))
	requireSummary(t, outbox.Summary{Claimed: 1, Retried: 1}, once(t, db, configure(outboxtest.NewRecorder(limited(policy.Failure{})))))
	require.Zero(t, records(t, db)[0].Attempts, "the provider refused everybody")
	require.Equal(t, []outbox.LaneState{{Lane: lane, Reason: policy.HoldRateLimited}}, heldLanes(t, db))
	enqueue(t, db, mails(5)...)
	rec := outboxtest.NewRecorder(limited(policy.Failure{}))
	p := newProcessor(t, db, configure(rec))
	requireSummary(t, outbox.Summary{}, p.ProcessOnce(context.Background()))

	outboxtest.Elapse(t, db, 12*time.Minute)
	requireSummary(t, outbox.Summary{Claimed: 1, Retried: 1}, p.ProcessOnce(context.Background()))
	requireSummary(t, outbox.Summary{}, once(t, db, configure(rec)))
	outboxtest.Elapse(t, db, 12*time.Minute)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, p.ProcessOnce(context.Background()))
	require.Empty(t, heldLanes(t, db))
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 5}, p.ProcessOnce(context.Background()))
}

// checkHoldOver has no processor that would try a message when the hold ends.
func checkHoldOver(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("refused"))
	once(t, db, configure(outboxtest.NewRecorder(limited(policy.Failure{}))))
	id := enqueue(t, db, mail("waits"))[0].ID
	held := func(want bool) {
		t.Helper()
		stats, err := outbox.Stats(db)
		require.NoError(t, err)
		require.Equal(t, want, stats[0].Held)
		require.Equal(t, want, strings.Contains(explain(t, db, id), "its topic is held"))
	}
	held(true)
	outboxtest.Elapse(t, db, 12*time.Minute)
	held(true)
	outboxtest.Elapse(t, db, 5*time.Minute)
	held(false)
	require.Contains(t, explain(t, db, id), "is waiting for a processor to claim it;")
	require.Len(t, heldLanes(t, db), 1, "the next message is a probe all the same")
}

func checkHoldTenant(t *testing.T, db *gorm.DB) {
	install(t, db)
	send := func(tenant string, want outbox.Summary, results ...outboxtest.Result) {
		t.Helper()
		m := mail("of " + tenant)
		m.TenantID = tenant
		enqueue(t, db, m)
		requireSummary(t, want, once(t, db, configure(outboxtest.NewRecorder(results...))))
	}
	send("acme", outbox.Summary{Claimed: 1, Retried: 1}, limited(policy.Failure{Scope: policy.ScopeTenant}))
	acme := outbox.Lane{Topic: topic, TenantID: "acme"}
	require.Equal(t, []outbox.LaneState{{Lane: acme, Reason: policy.HoldRateLimited}}, heldLanes(t, db))
	send("acme", outbox.Summary{})
	send("acme", outbox.Summary{})
	send("bolt", outbox.Summary{Claimed: 1, Sent: 1})
	outboxtest.Elapse(t, db, 12*time.Minute)
	s := once(t, db, configure(outboxtest.NewRecorder()))
	require.GreaterOrEqual(t, s.Sent, 1, "one goes first")
	require.Equal(t, 3, s.Sent+s.Held, "the others are sent if they have not been given back by then")
	require.Empty(t, heldLanes(t, db))
	requireSummary(t, outbox.Summary{Claimed: s.Held, Sent: s.Held}, once(t, db, configure(outboxtest.NewRecorder())))
}

// checkTenantGoesOn has another processor at work while the first message is sent, which takes a while.
// It moves the other messages of the tenant out of the way.
func checkTenantGoesOn(t *testing.T, db *gorm.DB) {
	install(t, db)
	ms := mails(3)
	for i := range ms {
		ms[i].TenantID = "acme"
	}
	enqueue(t, db, ms[0])
	refusal := limited(policy.Failure{Scope: policy.ScopeTenant})
	requireSummary(t, outbox.Summary{Claimed: 1, Retried: 1}, once(t, db, configure(outboxtest.NewRecorder(refusal))))
	enqueue(t, db, ms[1:]...)
	outboxtest.Elapse(t, db, 12*time.Minute)
	rec := outboxtest.NewRecorder(outboxtest.Do(func(context.Context, outbox.Delivery) (string, error) {
		for _, moved := range []int{0, 2} {
			requireSummary(t, outbox.Summary{}, once(t, db, configure(outboxtest.NewRecorder())))
			found := slices.DeleteFunc(records(t, db), func(r outbox.Record) bool { return r.DueBeforeHold == nil })
			require.Len(t, found, moved)
			outboxtest.Elapse(t, db, 3*time.Second)
		}
		return "", nil
	}))
	cfg := configure(rec)
	cfg.BatchSize = 1
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, cfg))
	requireSummary(t, outbox.Summary{Claimed: 2, Sent: 2}, once(t, db, configure(rec)))
}

func checkBreaker(t *testing.T, db *gorm.DB) {
	install(t, db)
	down := outboxtest.Fail(policy.Failure{Category: policy.CategoryNetwork, Code: "503"})
	rec := outboxtest.NewRecorder(down, down, down, down, down)
	cfg := configure(rec)
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		Transport: rec, Breaker: policy.Breaker{Failures: 3, Cooldown: time.Minute, MaxCooldown: time.Hour},
	}}
	cfg.Concurrency, cfg.BatchSize = 1, 3
	ms := mails(6)
	for i := range ms {
		ms[i].MaxAttempts = 2
	}
	enqueue(t, db, ms...)
	requireSummary(t, outbox.Summary{Claimed: 3, Retried: 3}, once(t, db, cfg))
	require.Equal(t, []outbox.LaneState{{Lane: lane, Reason: policy.HoldBreakerOpen}}, heldLanes(t, db))
	for _, wait := range []time.Duration{time.Minute, 2 * time.Minute} {
		requireSummary(t, outbox.Summary{}, once(t, db, cfg))
		outboxtest.Elapse(t, db, wait+wait/9)
		requireSummary(t, outbox.Summary{Claimed: 1, Retried: 1}, once(t, db, cfg))
	}
	attempts := 0
	for _, r := range records(t, db) {
		attempts += r.Attempts
	}
	require.Equal(t, 3, attempts, "what only found the breaker open is not counted")
	outboxtest.Elapse(t, db, 5*time.Minute)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, cfg))
	require.Empty(t, heldLanes(t, db))
	requireSummary(t, outbox.Summary{Claimed: 3, Sent: 3}, once(t, db, cfg))
}

// checkRefused has a provider that refuses the account, but says so as if each recipient was at fault.
func checkRefused(t *testing.T, db *gorm.DB) {
	install(t, db)
	refusal := &policy.Failure{Category: policy.CategoryRejected, Code: "550"}
	answer := error(refusal)
	cfg := configure(nil)
	cfg.Transports = map[string]outbox.Transport{topic: outbox.TransportFunc(
		func(context.Context, outbox.Delivery) (string, error) { return "", answer },
	)}
	cfg.Concurrency = 1
	ms := mails(13)
	for i := range ms {
		ms[i].Recipient = fmt.Sprintf("user-%d@example.test", i)
	}
	enqueue(t, db, ms...)
	p := newProcessor(t, db, cfg)
	round := func() outbox.Summary { return p.ProcessOnce(context.Background()) }
	requireSummary(t, outbox.Summary{Claimed: 13, Rejected: 9, Retried: 4}, round())
	require.Empty(t, heldLanes(t, db))
	requireSummary(t, outbox.Summary{}, round())
	outboxtest.Elapse(t, db, time.Hour)
	requireSummary(t, outbox.Summary{Claimed: 4, Retried: 4}, round())

	answer = nil
	enqueue(t, db, mail("new"))
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, round())
	outboxtest.Elapse(t, db, time.Hour)
	requireSummary(t, outbox.Summary{Claimed: 4, Sent: 4}, round())
}

func checkRate(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(30)...)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		Transport: rec, Rate: policy.Rate{PerSecond: 0.01, Burst: 10},
	}}
	cfg.BatchSize = 7
	for _, want := range []int{7, 3, 0} {
		requireSummary(t, outbox.Summary{Claimed: want, Sent: want}, once(t, db, cfg))
	}
	elapseRate(t, db, 500*time.Second)
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 5}, once(t, db, cfg))
	elapseRate(t, db, time.Hour)
	cfg.BatchSize = 100
	requireSummary(t, outbox.Summary{Claimed: 10, Sent: 10}, once(t, db, cfg))
	elapseRate(t, db, time.Hour)
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 5}, once(t, db, cfg))
	enqueue(t, db, mails(9)...)
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 5}, once(t, db, cfg)) // five tokens were given back
	require.Empty(t, heldLanes(t, db))
	require.InDelta(t, 0.01, topicStats(t, db).RatePerSecond, 0)
}

func checkTenantRate(t *testing.T, db *gorm.DB) {
	install(t, db)
	for i := range 9 {
		m := mail("m")
		m.TenantID = []string{"", "acme", "bolt"}[i%3]
		enqueue(t, db, m)
	}
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		Transport: rec, Rate: policy.Rate{PerSecond: 0.1, Burst: 2, PerTenant: true},
	}}
	requireSummary(t, outbox.Summary{Claimed: 9, Sent: 6, Held: 3}, once(t, db, cfg))
	for _, r := range records(t, db)[6:] {
		requireSound(t, r)
		require.Zero(t, r.Attempts)
		require.InDelta(t, 3*time.Second, r.DueAt.Sub(r.UpdatedAt), float64(time.Second),
			"no turn is further ahead, because the rate may be raised")
	}
	outboxtest.Elapse(t, db, 12*time.Second)
	requireSummary(t, outbox.Summary{Claimed: 3, Sent: 3}, once(t, db, cfg))
}

// checkIdleTenants: every poll reads all lanes, so a tenant keeps none for its rate when the rate has
// no effect any more.
func checkIdleTenants(t *testing.T, db *gorm.DB) {
	install(t, db)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		Transport: rec, Rate: policy.Rate{PerSecond: 0.01, Burst: 2, PerTenant: true},
	}}
	lanes := func(tenant string) int64 { return lanesOf(t, db, tenant) }
	deliver := func(tenant string) {
		m := mail("m")
		m.TenantID = tenant
		enqueue(t, db, m)
		require.Equal(t, 1, once(t, db, cfg).Claimed)
	}
	deliver("idle")
	for n := range 16 {
		deliver(fmt.Sprint("soon ", n))
	}
	require.Equal(t, int64(1), lanes("idle"), "its bucket is not full yet")
	elapseRate(t, db, time.Hour)
	for n := range 16 {
		deliver(fmt.Sprint("later ", n))
	}
	require.Zero(t, lanes("idle"))
	require.Equal(t, int64(1), lanes("later 15"))
}

// checkRateClock: the last refill is longer ago than its tokens can be counted, and then in the future,
// since the database's clock has been set back.
func checkRateClock(t *testing.T, db *gorm.DB) {
	install(t, db)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		Transport: rec, Rate: policy.Rate{PerSecond: 1e6, Burst: 1},
	}}
	const year = 365 * 24 * time.Hour
	for _, passed := range []time.Duration{0, 9 * year, -9*year - 3*time.Hour} {
		elapseRate(t, db, passed)
		enqueue(t, db, mail("of a busy topic"))
		sent := once(t, db, cfg).Sent
		if passed < 0 {
			require.LessOrEqual(t, sent, 1) // the bucket begins anew, with the tokens it has
			// Only one message may wait, because this rate can refill the bucket within a round.
			if sent == 1 {
				enqueue(t, db, mail("of a busy topic"))
			}
			elapseRate(t, db, time.Second)
			sent = once(t, db, cfg).Sent
		}
		require.Equal(t, 1, sent, "after %v", passed)
	}
}

// elapseRate lets tokens accrue, but moves no other time. A negative d sets the clock back.
func elapseRate(t *testing.T, db *gorm.DB, d time.Duration) {
	t.Helper()
	lanes := table.Plain(db).Table(table.Locate(db, outbox.Plugin{}).Table + "_lanes")
	var found []struct {
		TenantID   string
		RefilledAt time.Time
	}
	require.NoError(t, lanes.Find(&found).Error)
	for _, l := range found {
		lane := table.Plain(db).Table(table.Locate(db, outbox.Plugin{}).Table+"_lanes").Where("tenant_id = ?", l.TenantID)
		earlier := table.Scanned(db, l.RefilledAt).Add(-d).UTC()
		require.NoError(t, lane.UpdateColumn("refilled_at", table.Param(db, earlier)).Error)
	}
}

// lanesOf counts the stored lanes of a tenant.
func lanesOf(t *testing.T, db *gorm.DB, tenant string) (n int64) {
	t.Helper()
	all := table.Plain(db).Table(table.Locate(db, outbox.Plugin{}).Table + "_lanes")
	require.NoError(t, all.Where("tenant_id = ?", tenant).Count(&n).Error)
	return n
}

// checkForgottenFailures fails the last message of a tenant. Every idle processor reads all lanes
// that are not in their normal state, so this one must not stay forever.
func checkForgottenFailures(t *testing.T, db *gorm.DB) {
	install(t, db)
	refused := outboxtest.Fail(policy.Failure{Category: policy.CategoryNetwork, Scope: policy.ScopeTenant})
	deliver := func(tenant string, results ...outboxtest.Result) {
		rec := outboxtest.NewRecorder(results...)
		cfg := configure(rec)
		cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
			Transport: rec, Breaker: policy.Breaker{Failures: 3},
		}}
		m := mail("m")
		m.TenantID, m.MaxAttempts = tenant, 1
		enqueue(t, db, m)
		require.Equal(t, 1, once(t, db, cfg).Claimed)
	}
	deliver("gone", refused)
	for _, age := range []struct {
		time.Duration
		lanes int64
	}{{time.Hour, 1}, {24 * time.Hour, 0}} {
		outboxtest.Elapse(t, db, age.Duration)
		deliver("acme", refused)
		deliver("acme") // ends the failures of this tenant, and removes old ones
		require.Zero(t, lanesOf(t, db, "acme"))
		require.Equal(t, age.lanes, lanesOf(t, db, "gone"))
	}
}
