package contract

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var historyChecks = []check{
	{"is empty without a failure", checkNoHistory},
	{"has each attempt from the first failure on", checkHistory},
	{"has the last eight attempts", checkHistoryLimit},
	{"has attempts whose worker died", checkHistoryOfDeadWorkers},
	{"of another shape is no obstacle", checkForeignHistory},
	{"is explained", checkExplainHistory},
	{"has no text unless the app reveals it", checkErrorText},
}

// past returns a history entry without a time.
func past(attempt int, status outbox.Status, category policy.Category, code string) outbox.PastAttempt {
	return outbox.PastAttempt{Attempt: attempt, Status: status, Category: category, Code: code, Owner: "contract"}
}

// requireHistory requires these entries, ignoring their times, and that the times do not decrease.
func requireHistory(t *testing.T, r outbox.Record, want ...outbox.PastAttempt) {
	t.Helper()
	last := r.CreatedAt
	got := make([]outbox.PastAttempt, len(r.History))
	for i, a := range r.History {
		require.False(t, a.At.Before(last), "%v is before %v", a.At, last)
		require.False(t, a.At.After(r.UpdatedAt), "%v is after %v", a.At, r.UpdatedAt)
		last = a.At
		a.At = time.Time{}
		got[i] = a
	}
	require.Equal(t, want, got)
}

func checkNoHistory(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("sent"), mail("released"))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	cfg := configure(endOnFirst(cancel, outboxtest.Accept("")))
	cfg.Concurrency = 1
	requireSummary(t, outbox.Summary{Claimed: 2, Sent: 1, Released: 1}, newProcessor(t, db, cfg).ProcessOnce(ctx))
	for _, r := range records(t, db) {
		require.Nil(t, r.History)
	}
}

func checkHistory(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, mail("one"))[0].ID
	rec := outboxtest.NewRecorder(
		outboxtest.Fail(errTest), outboxtest.Fail(policy.Failure{Category: policy.CategoryNetwork, Code: "502"}),
		outboxtest.Fail(policy.Failure{Category: policy.CategoryRateLimited, Unattempted: true}), outboxtest.Accept("x"),
	)
	for range 4 {
		once(t, db, configure(rec))
		change(t, db, dueNow)
	}
	r := record(t, db, id)
	requireHistory(t, r,
		past(1, outbox.StatusPending, policy.CategoryUnknown, ""),
		past(2, outbox.StatusPending, policy.CategoryNetwork, "502"),
		past(3, outbox.StatusSent, "", ""))
	require.Equal(t, outbox.StatusSent, r.Status)
	require.Nil(t, r.LastErrorCategory, "a sent message has no last error")
	require.Nil(t, r.LastErrorCode)
}

func checkHistoryLimit(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := mail("one")
	m.MaxAttempts = 11
	id := enqueue(t, db, m)[0].ID
	cfg := configure(outboxtest.NewRecorder().For(outboxtest.OfType("one"), refusals(11)...))
	for range 11 {
		once(t, db, cfg)
		change(t, db, dueNow)
	}
	var want []outbox.PastAttempt
	for attempt := 4; attempt < 11; attempt++ {
		want = append(want, past(attempt, outbox.StatusPending, policy.CategoryNetwork, "502"))
	}
	want = append(want, past(11, outbox.StatusFailed, policy.CategoryNetwork, "502"))
	requireHistory(t, record(t, db, id), want...)
}

// refusals returns n transient failures.
func refusals(n int) []outboxtest.Result {
	all := make([]outboxtest.Result, n)
	for i := range all {
		all[i] = outboxtest.Fail(policy.Failure{Category: policy.CategoryNetwork, Code: "502"})
	}
	return all
}

func checkHistoryOfDeadWorkers(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := ids(enqueue(t, db, mail("taken over"), mail("spent")))
	change(t, db, leased(1, "created_at"), all[0])
	change(t, db, leased(outbox.DefaultMaxAttempts, "created_at"), all[1])
	change(t, db, values{"last_error_text": "of an earlier attempt"})
	requireSummary(t, outbox.Summary{Claimed: 2, Sent: 1, Failed: 1}, once(t, db, configure(outboxtest.NewRecorder())))
	left := past(1, outbox.StatusProcessing, policy.CategoryLeaseExpired, "lease_expired")
	left.Owner = "some worker"
	requireHistory(t, record(t, db, all[0]), left, past(2, outbox.StatusSent, "", ""))
	left.Attempt = outbox.DefaultMaxAttempts
	requireHistory(t, record(t, db, all[1]), left)
	require.Nil(t, record(t, db, all[1]).LastErrorText)
}

// checkForeignHistory verifies that an unreadable history does not prevent claims or recordings.
func checkForeignHistory(t *testing.T, db *gorm.DB) {
	install(t, db)
	histories := []string{`{"at": 1}`, `"x"`, `7`, `null`, `[]`, `[1, [2]]`, `{}`}
	if db.Dialector.Name() != "postgres" { // the column accepts text that is not JSON
		histories = append(histories, `{`, ``)
	}
	all := ids(enqueue(t, db, mails(2*len(histories))...))
	for i, history := range histories {
		change(t, db, values{"history": history}, all[2*i], all[2*i+1])
		change(t, db, leased(1, "created_at"), all[2*i])
	}
	cfg := configure(outboxtest.NewRecorder().For(func(outbox.Delivery) bool { return true }, refusals(2*len(all))...))
	for range 2 {
		requireSummary(t, outbox.Summary{Claimed: len(all), Retried: len(all)}, once(t, db, cfg))
		change(t, db, dueNow)
	}
}

func checkExplainHistory(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, mail("one"))[0].ID
	change(t, db, leased(1, "created_at"))
	rec := outboxtest.NewRecorder(refusals(1)[0], outboxtest.Accept(""))
	cfg := configure(rec)
	once(t, db, cfg)
	change(t, db, dueNow)
	once(t, db, cfg)
	text := explain(t, db, id)
	require.Contains(t, text, "on attempt 3. Attempt 1 by some worker never reported an outcome; its lease had expired by 20")
	require.Regexp(t, `Attempt 2 by contract failed at \S+ with network/502\.$`, text)
}

func checkErrorText(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := ids(enqueue(t, db, mails(4)...))
	long := errors.New("no stock\n\x00" + strings.Repeat("ñ", 1<<20))
	rec := outboxtest.NewRecorder().For(outboxtest.OfType("mail-00000"), outboxtest.Fail(long)).
		For(outboxtest.OfType("mail-00001"), outboxtest.Fail(errTest)).
		For(outboxtest.OfType("mail-00002"), outboxtest.Panic("x"))
	cfg := configure(rec)
	cfg.ErrorText = func(err error) string {
		if errors.Is(err, errTest) {
			panic("the app's own fault")
		}
		return err.Error()
	}
	requireSummary(t, outbox.Summary{Claimed: 4, Sent: 1, Retried: 3}, once(t, db, cfg))
	want := "no stock ?" + strings.Repeat("ñ", 490)
	require.Equal(t, want, text(record(t, db, all[0]).LastErrorText))
	require.Contains(t, explain(t, db, all[0]), `; last error: unknown ("no stock ?`)
	require.Contains(t, explain(t, db, all[1]), "; last error: unknown (an error without a code; ")
	for _, id := range all[1:] {
		require.Nil(t, record(t, db, id).LastErrorText)
	}

	change(t, db, dueNow, all[0])
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(outboxtest.NewRecorder())))
	require.Nil(t, record(t, db, all[0]).LastErrorText, "a sent message has no last error")
}
