package contract

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/faultypool"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var leaseChecks = []check{
	{"is held during the delivery", checkLeaseHeld},
	{"that ended is taken over", checkReclaim},
	{"that is live is respected", checkLiveLease},
	{"ended on the last attempt", checkSpent},
	{"of spent records hides nobody", checkPileOfSpent},
	{"of a dead worker can be ended", checkReleaseLeases},
	{"is given back when the context ends", checkReleasedAtEnd},
	{"is given back when too little is left", checkReleasedLate},
	{"too short for the batch is reported", checkLeaseWarning},
	{"without an answer is taken back", func(t *testing.T, db *gorm.DB) { checkUnanswered(t, db, outbox.Plugin{}) }},
	{"without an answer is taken back if claims are fair", func(t *testing.T, db *gorm.DB) {
		checkUnanswered(t, db, outbox.Plugin{Fair: true})
	}},
}

// checkLeaseHeld reads the record during its delivery.
func checkLeaseHeld(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("one"))
	before := records(t, db)[0]
	var during []outbox.Record
	var err error
	rec := outboxtest.NewRecorder(outboxtest.Do(func(context.Context, outbox.Delivery) (string, error) {
		during, err = table.Read(db, outbox.Plugin{})
		return "", nil
	}))
	cfg := configure(rec)
	cfg.Lease, cfg.Owner = time.Hour, "worker 7"
	once(t, db, cfg)
	require.NoError(t, err)
	r := during[0]
	require.Equal(t, outbox.StatusProcessing, r.Status)
	require.Equal(t, 1, r.Attempts, "the claim counts the attempt")
	require.NotEmpty(t, text(r.LeaseToken))
	require.NotEqual(t, "worker 7", text(r.LeaseToken))
	require.Equal(t, "worker 7", text(r.LeaseOwner))
	require.InDelta(t, time.Hour, r.LeasedUntil.Sub(r.UpdatedAt), float64(2*time.Millisecond))
	require.True(t, r.DueAt.Equal(before.DueAt), "a claim does not change the due time")
	require.Nil(t, r.SentAt)
	require.Nil(t, r.DeadAt)
}

func checkReclaim(t *testing.T, db *gorm.DB) {
	install(t, db)
	receipts := enqueue(t, db, mail("one"))
	change(t, db, leased(1, "created_at"))
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))
	d := rec.Deliveries()[0]
	require.Equal(t, 2, d.Attempt)
	require.Equal(t, receipts[0].MessageID, d.MessageID)
	r := records(t, db)[0]
	requireSound(t, r)
	require.Equal(t, outbox.StatusSent, r.Status)
	require.Equal(t, 2, r.Attempts)
}

// checkLiveLease runs a second worker while the first one delivers.
func checkLiveLease(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("one"))
	var other outbox.Summary
	second := newProcessor(t, db, configure(outboxtest.NewRecorder()))
	rec := outboxtest.NewRecorder(outboxtest.Do(func(ctx context.Context, _ outbox.Delivery) (string, error) {
		other = second.ProcessOnce(ctx)
		return "", errTest
	}))
	requireSummary(t, outbox.Summary{Claimed: 1, Retried: 1}, once(t, db, configure(rec)))
	requireSummary(t, outbox.Summary{}, other)
}

func checkSpent(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := mail("one")
	m.MaxAttempts = 3
	receipts := enqueue(t, db, m, m, m)
	change(t, db, leased(3, "created_at"), receipts[0].ID)
	change(t, db, values{"attempts": 3, "last_error_category": "network", "last_error_code": "502"}, receipts[1].ID)
	change(t, db, leased(7, "created_at"), receipts[2].ID)
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 3, Failed: 3}, once(t, db, configure(rec)))
	require.Zero(t, rec.Count())
	for i, want := range []struct {
		attempts int
		why      policy.Category
	}{{3, policy.CategoryLeaseExpired}, {3, policy.CategoryAttemptsExhausted}, {7, policy.CategoryLeaseExpired}} {
		r := record(t, db, receipts[i].ID)
		requireSound(t, r)
		require.Equal(t, outbox.StatusFailed, r.Status)
		require.Equal(t, want.attempts, r.Attempts)
		require.Equal(t, string(want.why), text(r.LastErrorCategory))
		require.Equal(t, string(want.why), text(r.LastErrorCode))
	}
	requireSummary(t, outbox.Summary{}, once(t, db, configure(rec)))
}

func checkPileOfSpent(t *testing.T, db *gorm.DB) {
	install(t, db)
	pile := ids(enqueue(t, db, mails(50)...))
	change(t, db, values{"attempts": outbox.DefaultMaxAttempts}, pile[:25]...)
	change(t, db, leased(outbox.DefaultMaxAttempts, "created_at"), pile[25:]...)
	enqueue(t, db, mail("good"), mail("good"), mail("good"))
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.BatchSize = 5
	s := once(t, db, cfg)
	require.Equal(t, 50, s.Failed)
	require.NotZero(t, s.Sent, "the same round reaches the messages behind the exhausted ones")
	for i := 0; i < 3 && s.Claimed > 0; i++ {
		s = once(t, db, cfg)
	}
	require.Equal(t, []string{"good", "good", "good"}, kinds(rec.Deliveries()))
}

// endOnFirst ends the context of a round when the first delivery starts.
func endOnFirst(end func(), then outboxtest.Result) *outboxtest.Recorder {
	return outboxtest.NewRecorder(outboxtest.Do(func(ctx context.Context, d outbox.Delivery) (string, error) {
		end()
		if err := ctx.Err(); err != nil {
			return "", err // the context of a started attempt stays valid
		}
		return play(ctx, then, d)
	}))
}

func checkReleasedAtEnd(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(5)...)
	change(
		t, db, values{"attempts": 2, "last_error_category": "network", "last_error_code": "502"}, records(t, db)[3].ID,
	)
	before := records(t, db)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	rec := endOnFirst(cancel, outboxtest.Accept("in flight"))
	cfg := configure(rec)
	cfg.Concurrency = 1
	s := newProcessor(t, db, cfg).ProcessOnce(ctx)
	requireClean(t, s)
	requireSummary(t, outbox.Summary{Claimed: 5, Sent: 1, Released: 4}, s)
	require.Equal(t, 1, rec.Count())

	after := records(t, db)
	requireSound(t, after[0])
	require.Equal(t, "in flight", text(after[0].ExternalID))
	for i := range after[1:] {
		after[i+1].UpdatedAt = before[i+1].UpdatedAt
	}
	require.Equal(t, before[1:], after[1:], "released records are as before the claim")
	requireSummary(t, outbox.Summary{}, newProcessor(t, db, cfg).ProcessOnce(ctx))
	once(t, db, cfg)
	require.Equal(
		t, kinds(rec.Deliveries())[1:], []string{before[1].Type, before[2].Type, before[3].Type, before[4].Type},
	)
	require.Equal(t, 1, rec.Deliveries()[1].Attempt)
	require.Equal(t, 3, rec.Deliveries()[3].Attempt)
}

// checkReleasedLate verifies that a message is released if slow deliveries leave too little of its
// lease. No message is ever in two transports at once.
func checkReleasedLate(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(4)...)
	rec := outboxtest.NewRecorder(outboxtest.Hang())
	cfg := configure(rec)
	cfg.Concurrency, cfg.Lease, cfg.Timeout = 1, 5*time.Second, 2500*time.Millisecond
	// When the first attempt times out, 2.5 s of the lease are left. Another attempt needs 2.5 s
	// and a margin.
	requireSummary(t, outbox.Summary{Claimed: 4, Retried: 1, Released: 3}, once(t, db, cfg))
	require.Equal(t, 1, rec.Count())
	for _, r := range records(t, db)[1:] {
		requireSound(t, r)
		require.Zero(t, r.Attempts)
		require.True(t, r.DueAt.Equal(r.CreatedAt))
	}
	enqueue(t, db, mail("later")) // the released records keep their place before it
	cfg.BatchSize = 3
	requireSummary(t, outbox.Summary{Claimed: 3, Sent: 3}, once(t, db, cfg))
	require.Equal(t, []string{"mail-00001", "mail-00002", "mail-00003"}, kinds(rec.Deliveries())[1:])
}

// checkReleaseLeases verifies that leases ended by ReleaseLeases are treated as expired.
func checkReleaseLeases(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := ids(enqueue(t, db, mails(4)...))
	change(t, db, leased(1, "created_at"), id[:3]...)
	change(t, db, values{"leased_until": longAgo.AddDate(200, 0, 0), "updated_at": longAgo}, id[:2]...)
	change(t, db, values{"lease_owner": "another"}, id[1])
	for owner, want := range map[string]int64{"nobody": 0, "some worker": 1} {
		n, err := outbox.ReleaseLeases(db, owner)
		require.NoError(t, err)
		require.Equal(t, want, n, owner)
	}
	for _, owner := range []string{"", "a\x00", strings.Repeat("x", 201)} {
		_, err := outbox.ReleaseLeases(db, owner)
		require.ErrorIs(t, err, outbox.ErrInvalid)
	}
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 3, Sent: 3}, once(t, db, configure(rec)))
	r := record(t, db, id[0])
	require.Equal(t, 2, r.Attempts, "the attempt of the dead worker stays counted")
	require.True(t, longAgo.Equal(*r.UnknownSince))
	require.Equal(t, outbox.StatusProcessing, record(t, db, id[1]).Status)
}

func checkLeaseWarning(t *testing.T, db *gorm.DB) {
	install(t, db)
	cfg := configure(outboxtest.NewRecorder())
	cfg.Backoff = policy.Backoff{}
	cfg.BatchSize, cfg.Concurrency, cfg.Lease, cfg.Timeout = 100, 10, time.Minute, 10*time.Second
	require.NotEmpty(t, once(t, db, cfg).Warnings)
	cfg.BatchSize = 10
	require.Empty(t, once(t, db, cfg).Warnings)
	defaults := outbox.ProcessorConfig{Transports: cfg.Transports}
	require.Empty(t, once(t, db, defaults).Warnings, "the default settings cause no warning")
}

// checkUnanswered loses the answer of a claim that the database has committed. The next round delivers
// its messages, long before the lease ends, and without another attempt.
func checkUnanswered(t *testing.T, db *gorm.DB, p outbox.Plugin) {
	install(t, db, p)
	pool, err := db.DB()
	require.NoError(t, err)
	const owner = "unanswered"
	lost := false
	db.ConnPool = &faultypool.Pool{DB: pool, Around: func(statement string, args []any, run func() error) error {
		err := run()
		leases := slices.Contains(args, any(owner)) && !strings.Contains(statement, "_workers")
		if claims := statement == "COMMIT" || leases; claims && !lost && err == nil {
			lost = true
			return errTest
		}
		return err
	}}
	db.Statement.ConnPool = db.ConnPool
	for _, key := range []string{"", "one", "two"} {
		lost = true
		ms := mails(10)
		for i := range ms {
			ms[i].OrderingKey = key
			ms[i].TenantID = pad(i % 3)
		}
		enqueue(t, db, ms...)
		cfg := configure(outboxtest.NewRecorder())
		cfg.Owner = owner
		processor := newProcessor(t, db, cfg)
		lost = false
		s := processor.ProcessOnce(context.Background())
		require.Equal(t, 1, s.Errors)
		requireSummary(t, outbox.Summary{Claimed: 10, Sent: 10}, processor.ProcessOnce(context.Background()))
	}
	for _, r := range records(t, db) {
		require.Equal(t, 1, r.Attempts)
	}
}
