package contract

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var onceChecks = []check{
	{"an unknown outcome is not repeated", checkOnceUnknown},
	{"a known refusal is", checkOnceRefused},
	{"nor is the attempt of a worker that died", checkOnceDied},
	{"nothing is claimed ahead", checkOnceNothingAhead},
	{"the first unknown attempt is remembered", checkUnknownSince},
}

// configureOnce is like configure, with AtMostOnce for the topic.
func configureOnce(transport outbox.Transport) outbox.ProcessorConfig {
	cfg := configure(transport)
	cfg.Topics = map[string]outbox.TopicConfig{topic: {Transport: transport, AtMostOnce: true}}
	cfg.Transports = nil
	return cfg
}

func checkOnceUnknown(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("panic"), mail("plain error"), mail("unknown"), mail("sent"))
	rec := outboxtest.NewRecorder()
	rec.For(outboxtest.OfType("panic"), outboxtest.Panic("x"))
	rec.For(outboxtest.OfType("plain error"), outboxtest.Fail(errTest))
	rec.For(
		outboxtest.OfType("unknown"),
		outboxtest.Fail(policy.Failure{Category: policy.CategoryNetwork, Code: "reset", OutcomeUnknown: true}),
	)
	requireSummary(t, outbox.Summary{Claimed: 4, Sent: 1, Failed: 3}, once(t, db, configureOnce(rec)))
	for i, code := range []string{"string", "unknown", "reset"} {
		r := records(t, db)[i]
		requireSound(t, r)
		require.Equal(t, outbox.StatusFailed, r.Status)
		require.Equal(t, string(policy.CategoryOutcomeUnknown), text(r.LastErrorCategory))
		require.Equal(t, code, text(r.LastErrorCode))
	}
	requireSummary(t, outbox.Summary{}, once(t, db, configureOnce(rec)))
}

func checkOnceRefused(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("one"))
	rec := outboxtest.NewRecorder()
	rec.For(
		outboxtest.OfType("one"), outboxtest.Fail(policy.Failure{Category: policy.CategoryRateLimited, Code: "429"}),
		outboxtest.Accept("id"),
	)
	requireSummary(t, outbox.Summary{Claimed: 1, Retried: 1}, once(t, db, configureOnce(rec)))
	change(t, db, dueNow)
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configureOnce(rec)))
	require.Equal(t, 2, rec.Count())
}

// checkOnceDied creates two records that a dead worker left in their first attempt. One of them has
// also expired.
func checkOnceDied(t *testing.T, db *gorm.DB) {
	install(t, db)
	receipts := enqueue(t, db, mail("one"), mail("late"), mail("next"))
	change(t, db, leased(1, "created_at"), receipts[0].ID, receipts[1].ID)
	change(t, db, values{"expires_at": gorm.Expr("created_at")}, receipts[1].ID)
	rec := outboxtest.NewRecorder()
	requireSummary(t, outbox.Summary{Claimed: 3, Failed: 2, Sent: 1}, once(t, db, configureOnce(rec)))
	require.Equal(t, []string{"next"}, kinds(rec.Deliveries()))
	for _, r := range records(t, db)[:2] {
		requireSound(t, r)
		require.Equal(t, outbox.StatusFailed, r.Status)
		require.Equal(t, 1, r.Attempts)
		require.Equal(t, "outcome_unknown", text(r.LastErrorCategory))
		require.Equal(t, "lease_expired", text(r.LastErrorCode))
	}
	// An operator decides to send the messages again.
	change(t, db, values{"expires_at": nil})
	n, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{Category: "outcome_unknown", Many: true}})
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
	requireSummary(t, outbox.Summary{Claimed: 2, Sent: 2}, once(t, db, configureOnce(rec)))
}

// checkOnceNothingAhead counts the claimed records during each delivery.
func checkOnceNothingAhead(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(10)...)
	var processing []int
	rec := outboxtest.NewRecorder(outboxtest.Do(func(context.Context, outbox.Delivery) (string, error) {
		all, err := table.Read(db, outbox.Plugin{})
		n := 0
		for _, r := range all {
			if r.Status == outbox.StatusProcessing {
				n++
			}
		}
		processing = append(processing, n)
		return "", err
	}))
	cfg := configureOnce(rec)
	cfg.Concurrency = 1
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, cfg))
	require.Equal(t, []int{1}, processing)
}

func checkUnknownSince(t *testing.T, db *gorm.DB) {
	install(t, db)
	receipts := enqueue(t, db, mail("one"), mail("died"), mail("known"))
	change(t, db, leased(1, "created_at"), receipts[1].ID)
	rec := outboxtest.NewRecorder()
	rec.For(outboxtest.OfType("one"), outboxtest.Panic("x"), outboxtest.Fail(errTest), outboxtest.Panic("y"))
	rec.For(outboxtest.OfType("known"), outboxtest.Fail(errTest))
	for range 4 {
		once(t, db, configure(rec))
		change(t, db, dueNow)
	}
	seen := map[string][]outbox.Delivery{}
	for _, d := range rec.Deliveries() {
		seen[d.Type] = append(seen[d.Type], d)
	}
	one := seen["one"]
	require.Len(t, one, 4)
	require.True(t, one[0].UnknownSince.IsZero())
	require.False(t, one[1].UnknownSince.IsZero())
	require.False(t, one[1].UnknownSince.Before(one[0].EnqueuedAt))
	for _, d := range one[2:] {
		require.Equal(t, one[1].UnknownSince, d.UnknownSince, "the first unknown attempt")
	}
	require.False(t, seen["died"][0].UnknownSince.IsZero())
	for _, d := range seen["known"] {
		require.True(t, d.UnknownSince.IsZero())
	}
}
