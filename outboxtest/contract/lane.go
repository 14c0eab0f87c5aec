package contract

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var laneChecks = []check{
	{"that is paused keeps its messages as they are", checkPause},
	{"that is paused can be managed", checkPausedManaged},
	{"of one tenant is paused alone", checkPauseTenant},
	{"of one tenant does not stand in the way", checkHeldTenantsAside},
	{"of one tenant has the tenant's type", checkTypedTenantLane},
	{"is paused until a time", checkPauseEnds},
	{"that does not exist is refused", checkBadLane},
	{"that is paused stops a round", checkPauseInRound},
}

// lane is that of the usual topic.
var lane = outbox.Lane{Topic: topic}

func pause(t *testing.T, db *gorm.DB, l outbox.Lane, o outbox.PauseOptions) {
	t.Helper()
	require.NoError(t, outbox.Pause(db, l, o))
}

func resume(t *testing.T, db *gorm.DB, l outbox.Lane, held bool) {
	t.Helper()
	resumed, err := outbox.Resume(db, l)
	require.NoError(t, err)
	require.Equal(t, held, resumed)
}

// heldLanes returns the lanes that are held, without the ends of the holds.
func heldLanes(t *testing.T, db *gorm.DB) []outbox.LaneState {
	t.Helper()
	lanes, err := outbox.Lanes(db)
	require.NoError(t, err)
	for i := range lanes {
		lanes[i].Until = nil
	}
	return lanes
}

func checkPause(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(3)...)
	before := records(t, db)
	pause(t, db, lane, outbox.PauseOptions{Note: "ana"})
	pause(t, db, lane, outbox.PauseOptions{Note: "the provider migrates"})
	require.Equal(t, []outbox.LaneState{{Lane: lane, Reason: policy.HoldPaused, Note: "the provider migrates"}}, heldLanes(t, db))

	why, err := outbox.Explain(db, before[0].ID)
	require.NoError(t, err)
	require.Contains(t, why, "; its topic is paused (the provider migrates) until it is resumed.")
	stats, err := outbox.Stats(db)
	require.NoError(t, err)
	require.Len(t, stats, 1)
	require.EqualValues(t, 3, stats[0].Due)
	require.True(t, stats[0].Held)
	require.Equal(t, policy.HoldPaused, stats[0].HeldReason)
	require.Nil(t, stats[0].HeldUntil)

	rec := outboxtest.NewRecorder()
	other := mail("another topic")
	other.Topic = "sms"
	enqueue(t, db, other)
	cfg := configure(rec, topic, "sms")
	cfg.Concurrency = 1
	p := newProcessor(t, db, cfg)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, p.ProcessOnce(context.Background()))
	requireSummary(t, outbox.Summary{}, once(t, db, configure(rec)))
	require.Equal(t, before, records(t, db)[:3])

	resume(t, db, lane, true)
	resume(t, db, lane, false)
	require.Empty(t, heldLanes(t, db))
	requireSummary(t, outbox.Summary{Claimed: 3, Sent: 3}, p.ProcessOnce(context.Background()))
	require.Equal(t, []string{"another topic", "mail-00000", "mail-00001", "mail-00002"}, kinds(rec.Deliveries()))
}

// checkPausedManaged: whoever pauses a topic may then look at its messages and change them.
func checkPausedManaged(t *testing.T, db *gorm.DB) {
	install(t, db)
	pause(t, db, lane, outbox.PauseOptions{})
	all := endings(t, db, longAgo)
	expired := enqueue(t, db, mail("expires"))[0].ID
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		n, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{all[outbox.StatusPending]}})
		require.EqualValues(t, 1, n)
		return err
	}))
	n, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{all[outbox.StatusFailed]}}})
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	n, err = outbox.Purge(db, outbox.PurgeOptions{OlderThan: time.Hour, Filter: outbox.Filter{All: true}})
	require.NoError(t, err)
	require.EqualValues(t, 4, n)
	change(t, db, values{"expires_at": gorm.Expr("created_at")}, expired)
	requireSummary(t, outbox.Summary{}, once(t, db, configure(outboxtest.NewRecorder())))
	require.Regexp(t, "expired at .* and will not be sent; .*; its topic is paused", explain(t, db, expired))

	resume(t, db, lane, true)
	requireSummary(t, outbox.Summary{Claimed: 3, Sent: 2, Expired: 1}, once(t, db, configure(outboxtest.NewRecorder())))
}

func checkPauseTenant(t *testing.T, db *gorm.DB) {
	install(t, db)
	for _, tenant := range []string{"", "acme", "bolt"} {
		m := mail("of " + tenant)
		m.TenantID = tenant
		enqueue(t, db, m)
	}
	acme := outbox.Lane{Topic: topic, TenantID: "acme"}
	pause(t, db, acme, outbox.PauseOptions{})
	why, err := outbox.Explain(db, records(t, db)[1].ID)
	require.NoError(t, err)
	require.Contains(t, why, "; its tenant is paused until it is resumed.")
	stats, err := outbox.Stats(db)
	require.NoError(t, err)
	require.False(t, stats[0].Held)
	require.EqualValues(t, 1, stats[0].HeldTenants)
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 2, Sent: 2}, once(t, db, configure(rec)))
	require.ElementsMatch(t, []string{"of ", "of bolt"}, kinds(rec.Deliveries()))
	resume(t, db, lane, false)
	resume(t, db, acme, true)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
}

// checkHeldTenantsAside: the messages of a tenant that is held are moved to the end of the hold, and
// back when it ends early.
func checkHeldTenantsAside(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := mail("of acme")
	m.TenantID = "acme"
	id := enqueue(t, db, m)[0].ID
	due := record(t, db, id).DueAt
	acme := outbox.Lane{Topic: topic, TenantID: "acme"}
	for _, o := range []outbox.PauseOptions{{}, {For: time.Hour}} {
		pause(t, db, acme, o)
		requireSummary(t, outbox.Summary{}, once(t, db, configure(outboxtest.NewRecorder())))
		r := record(t, db, id)
		lanes, err := outbox.Lanes(db)
		require.NoError(t, err)
		require.Equal(t, o.For == 0, lanes[0].Until == nil)
		require.Greater(t, r.DueAt.Sub(due), 50*time.Minute)
		require.True(t, r.DueBeforeHold.Equal(due))
		why, err := outbox.Explain(db, id)
		require.NoError(t, err)
		require.Contains(t, why, "has been due since "+due.UTC().Format(time.RFC3339))
		require.Contains(t, why, "its tenant is paused until")
	}
	resume(t, db, acme, true)
	require.True(t, record(t, db, id).DueAt.Equal(due))
	require.Nil(t, record(t, db, id).DueBeforeHold)

	pause(t, db, acme, outbox.PauseOptions{For: time.Hour})
	requireSummary(t, outbox.Summary{}, once(t, db, configure(outboxtest.NewRecorder())))
	outboxtest.Elapse(t, db, 61*time.Minute)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(outboxtest.NewRecorder())))
	require.Nil(t, record(t, db, id).DueBeforeHold)
}

func checkTypedTenantLane(t *testing.T, db *gorm.DB) {
	for kind, tenants := range map[string][2]string{
		"uuid":   {"01930000-0000-7000-8000-00000000000A", "01930000-0000-7000-8000-00000000000b"},
		"bigint": {"007", "8"},
	} {
		p := outbox.Plugin{Table: "by_" + kind, Tenant: outbox.TenantColumn{Name: "club", Type: kind}}
		install(t, db, p)
		paused := outbox.Lane{Topic: topic, TenantID: tenants[0]}
		require.NoError(t, p.Pause(db, paused, outbox.PauseOptions{}))
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			for _, tenant := range tenants {
				m := mail(kind)
				m.TenantID = tenant
				if _, err := p.Enqueue(tx, m); err != nil {
					return err
				}
			}
			return nil
		}))
		for range 2 {
			processor, err := p.NewProcessor(db, configure(outboxtest.NewRecorder()))
			require.NoError(t, err)
			requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, processor.ProcessOnce(context.Background()))
			_, err = p.Resume(db, paused)
			require.NoError(t, err)
		}
	}
}

func checkPauseEnds(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("late"))
	pause(t, db, lane, outbox.PauseOptions{For: time.Hour})
	lanes, err := outbox.Lanes(db)
	require.NoError(t, err)
	require.Len(t, lanes, 1)
	require.InDelta(t, time.Hour, lanes[0].Until.Sub(records(t, db)[0].CreatedAt), float64(time.Minute))
	requireSummary(t, outbox.Summary{}, once(t, db, configure(outboxtest.NewRecorder())))

	pause(t, db, lane, outbox.PauseOptions{Until: lanes[0].Until.Add(time.Hour)})
	outboxtest.Elapse(t, db, 90*time.Minute)
	require.Len(t, heldLanes(t, db), 1)
	outboxtest.Elapse(t, db, time.Hour)
	require.Empty(t, heldLanes(t, db))
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(outboxtest.NewRecorder())))
	pause(t, db, lane, outbox.PauseOptions{Until: longAgo})
	require.Empty(t, heldLanes(t, db), "the pause is over before it begins")
}

func checkBadLane(t *testing.T, db *gorm.DB) {
	install(t, db)
	long := strings.Repeat("x", 201)
	for name, bad := range map[string]struct {
		lane outbox.Lane
		o    outbox.PauseOptions
	}{
		"no topic":       {outbox.Lane{TenantID: "acme"}, outbox.PauseOptions{}},
		"long topic":     {outbox.Lane{Topic: long}, outbox.PauseOptions{}},
		"topic of bytes": {outbox.Lane{Topic: "a\x00"}, outbox.PauseOptions{}},
		"long tenant":    {outbox.Lane{Topic: topic, TenantID: long}, outbox.PauseOptions{}},
		"Until and For":  {lane, outbox.PauseOptions{Until: longAgo, For: time.Hour}},
		"negative For":   {lane, outbox.PauseOptions{For: -1}},
		"endless For":    {lane, outbox.PauseOptions{For: 1<<63 - 1}},
		"Until too far":  {lane, outbox.PauseOptions{Until: longAgo.AddDate(9000, 0, 0)}},
		"long Note":      {lane, outbox.PauseOptions{Note: long}},
		"Note of bytes":  {lane, outbox.PauseOptions{Note: "\xff"}},
	} {
		require.ErrorIs(t, outbox.Pause(db, bad.lane, bad.o), outbox.ErrInvalid, name)
		if bad.o == (outbox.PauseOptions{}) {
			_, err := outbox.Resume(db, bad.lane)
			require.ErrorIs(t, err, outbox.ErrInvalid, name)
		}
	}
	require.Empty(t, heldLanes(t, db))
}

// checkPauseInRound pauses while the first message is being sent. The others were claimed with it.
func checkPauseInRound(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(5)...)
	logger, held := watchLog(slog.LevelWarn)
	rec := outboxtest.NewRecorder(outboxtest.Do(func(context.Context, outbox.Delivery) (string, error) {
		select {
		case <-held: // a warning at startup, for example about the database's settings
		default:
		}
		pause(t, db, lane, outbox.PauseOptions{})
		waitForLog(t, held)
		return "", nil
	}))
	cfg := configure(rec)
	cfg.Logger = logger
	cfg.Concurrency, cfg.PollInterval = 1, 20*time.Millisecond
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 1, Held: 4}, once(t, db, cfg))
	for _, r := range records(t, db)[1:] {
		requireSound(t, r)
		require.Equal(t, outbox.StatusPending, r.Status)
		require.Zero(t, r.Attempts)
		require.True(t, r.DueAt.Equal(r.CreatedAt))
	}
}
