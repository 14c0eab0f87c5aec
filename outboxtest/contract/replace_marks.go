package contract

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// keyedUpdate returns an update whose request can be repeated.
func keyedUpdate(kind string, version int) outbox.Message {
	m := update(kind, version)
	m.OrderingKey, m.IdempotencyKey = kind, kind+strconv.Itoa(version)
	return m
}

func redriven(t *testing.T, db *gorm.DB, f outbox.Filter) int64 {
	t.Helper()
	expected := must(outbox.Redrive(db, outbox.RedriveOptions{Filter: f, DryRun: true}))(t)
	require.Equal(t, expected, must(outbox.Redrive(db, outbox.RedriveOptions{Filter: f}))(t))
	return expected
}

func checkReplaceDead(t *testing.T, db *gorm.DB) {
	install(t, db)
	var letters []int64
	cfg := configure(nil)
	rec := outboxtest.NewRecorder()
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		Transport: rec,
		DeadLetter: func(_ *gorm.DB, r outbox.Record) error {
			letters = append(letters, r.ID)
			return nil
		},
	}}
	processor := newProcessor(t, db, cfg)
	requireClean(t, processor.ProcessAll(t.Context())) // DeadLetter gets the deaths from now on

	dead := enqueue(t, db, keyedUpdate("dead", 100))[0].ID
	must(outbox.Fail(db, pull(t, db, 1)[0].Token, errReject))(t)
	inFlight := enqueue(t, db, keyedUpdate("in flight", 100))[0].ID
	claimed := pull(t, db, 1)[0]
	enqueue(t, db, keyedUpdate("dead", 120), keyedUpdate("in flight", 120))
	require.Equal(t, outbox.StatusRejected, must(outbox.Fail(db, claimed.Token, errReject))(t))
	requireClean(t, processor.ProcessAll(t.Context()))

	require.Zero(t, redriven(t, db, outbox.Filter{All: true}))
	for kind, id := range map[string]int64{"dead": dead, "in flight": inFlight} {
		require.Zero(t, redriven(t, db, outbox.Filter{IDs: []int64{id}}), kind)
		cancelSome(t, db, outbox.Filter{IDs: []int64{id}}, 0)
		require.False(t, enqueue(t, db, keyedUpdate(kind, 100))[0].New, kind)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			changed, err := outbox.Revise(tx, id, outbox.Revision{Payload: 101})
			require.False(t, changed, kind)
			return err
		}))
		r := record(t, db, id)
		require.Equal(t, outbox.StatusRejected, r.Status, kind)
		require.Nil(t, r.CancelledAt, kind)
		require.Contains(t, must(outbox.Explain(db, id))(t), "it was replaced by a newer message at "+
			r.ReplacedAt.UTC().Format(time.RFC3339)+", so it cannot be redriven")
	}
	requireClean(t, processor.ProcessAll(t.Context()))
	require.Equal(t, []string{"120", "120"}, versions(rec.Deliveries()))
	require.ElementsMatch(t, []int64{dead, inFlight}, letters)
	require.EqualValues(t, 2, topicStats(t, db).Rejected, "the alerts see them")
}

func checkReplaceWaiting(t *testing.T, db *gorm.DB) {
	install(t, db)
	keyed := enqueue(t, db, keyedUpdate("keyed", 100))[0]
	plain := enqueue(t, db, update("plain", 100))[0]
	enqueue(t, db, keyedUpdate("keyed", 120), update("plain", 120))
	require.Equal(t, []string{"120", "120"}, versions(deliverAll(t, db)))

	for _, f := range []outbox.Filter{
		{IDs: []int64{keyed.ID, plain.ID}}, {IdempotencyKey: "keyed100"}, {MessageID: keyed.MessageID},
		{Code: "replaced", Many: true}, {Category: string(policy.CategorySuppressed), Many: true},
	} {
		require.Zero(t, redriven(t, db, f), "%+v", f)
	}
	for id, status := range map[int64]outbox.Status{
		keyed.ID: outbox.StatusRejected, plain.ID: outbox.StatusCancelled,
	} {
		require.False(t, revise(t, db, id, outbox.Revision{Payload: 101}), status)
		cancelSome(t, db, outbox.Filter{IDs: []int64{id}}, 0)
		r := must(outbox.Get(db, id, outbox.GetOptions{}))(t)
		require.Equal(t, status, r.Status)
		require.Nil(t, r.CancelledAt, status)
		require.NotNil(t, r.ReplacedAt, status)
		require.Equal(t, fmt.Sprintf("Record %d of topic %s was replaced by a newer message at %s.",
			id, topic, r.ReplacedAt.UTC().Format(time.RFC3339)), must(outbox.Explain(db, id))(t))
	}
	require.False(t, enqueue(t, db, keyedUpdate("keyed", 100))[0].New, "it keeps its key")
	require.Empty(t, deliverAll(t, db))
}

func checkReplaceSuppressed(t *testing.T, db *gorm.DB) {
	install(t, db)
	drop := outbox.Decision{Drop: true, Code: "unlisted"}
	cfg := decide(outboxtest.NewRecorder(), map[string]outbox.Decision{"price": drop, "latest": drop})
	old := keyedUpdate("price", 100)
	id := enqueue(t, db, old, keyedUpdate("latest", 7))[0].ID
	require.Equal(t, 2, once(t, db, cfg).Suppressed)
	enqueue(t, db, keyedUpdate("price", 120))
	require.NotNil(t, record(t, db, id).ReplacedAt)

	require.Zero(t, topicStats(t, db).Rejected, "neither is a failure")
	require.Empty(t, must(outbox.Failures(db, outbox.Filter{All: true}))(t))
	require.Zero(t, redriven(t, db, outbox.Filter{All: true}))
	cancelSome(t, db, outbox.Filter{OrderingKey: "latest"}, 0)

	require.Zero(t, redriven(t, db, outbox.Filter{IDs: []int64{id}}))
	require.False(t, revise(t, db, id, outbox.Revision{Payload: 101}))
	cancelSome(t, db, outbox.Filter{IdempotencyKey: old.IdempotencyKey}, 0)
	require.False(t, enqueue(t, db, old)[0].New, "a repeat of its request displaces nothing")
	suppressed := outbox.Filter{Category: string(policy.CategorySuppressed), Many: true}
	require.EqualValues(t, 1, redriven(t, db, suppressed), "only the one without a successor")
	require.ElementsMatch(t, []string{"120", "7"}, versions(deliverAll(t, db)))
}

func checkReplaceSentAgain(t *testing.T, db *gorm.DB) {
	install(t, db)
	old := enqueue(t, db, update("price", 100))[0].ID
	claimed := pull(t, db, 1)[0]
	latest := enqueue(t, db, update("price", 120))[0].ID
	require.NoError(t, outbox.Complete(db, claimed.Token, ""))
	require.Equal(t, []string{"120"}, versions(deliverAll(t, db)))

	o := outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{old, latest}}, DryRun: true}
	require.EqualValues(t, 1, must(outbox.SendAgain(db, o))(t))
	o.DryRun = false
	require.EqualValues(t, 1, must(outbox.SendAgain(db, o))(t))
	require.Equal(t, []string{"120"}, versions(deliverAll(t, db)))
	require.Contains(t, must(outbox.Explain(db, old))(t), "it was replaced by a newer message")
}

func checkReplaceMarksDue(t *testing.T, db *gorm.DB) {
	install(t, db)
	debounced := func(version int) outbox.Message {
		m := update("price", version)
		m.Delay = time.Hour
		return m
	}
	id := enqueue(t, db, debounced(100))[0].ID
	outboxtest.Elapse(t, db, time.Hour)
	enqueue(t, db, debounced(110))
	require.NotNil(t, record(t, db, id).ReplacedAt)

	var claimed []outbox.ClaimedMessage
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, debounced(120))
		if db.Name() != "sqlite" { // which has only one writer
			claimed = pull(t, db, 1)
			require.Len(t, claimed, 1, "only the first update locks the due message")
		}
		return err
	}))
	claimed = append(claimed, pull(t, db, 1)...)
	require.Equal(t, id, claimed[0].ID)
	require.Equal(t, outbox.StatusRejected, must(outbox.Fail(db, claimed[0].Token, errReject))(t))
	outboxtest.Elapse(t, db, time.Hour)
	require.Equal(t, []string{"120"}, versions(deliverAll(t, db)))
	require.Zero(t, redriven(t, db, outbox.Filter{All: true}))
}

func checkReplaceBlocking(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := enqueue(t, db, update("price", 100))[0].ID
	cfg := configure(nil)
	cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: {
		OnDead: outbox.OnDeadBlock,
		Transport: outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
			return "", errReject
		}),
	}}
	require.Equal(t, 1, once(t, db, cfg).Rejected)
	enqueue(t, db, update("price", 120))
	require.Empty(t, deliverAll(t, db))
	require.Contains(t, must(outbox.Explain(db, id))(t), "until it is redriven or cancelled")
	require.EqualValues(t, 1, redriven(t, db, outbox.Filter{All: true}))
	require.Equal(t, []string{"100", "120"}, versions(deliverAll(t, db)))
}

func checkReplaceRetriesClaimed(t *testing.T, db *gorm.DB) {
	install(t, db)
	for name, set := range map[string]func(m *outbox.Message){
		"plain": func(*outbox.Message) {},
		"now":   func(m *outbox.Message) { m.ScheduledFor = time.Now() },
		"past":  func(m *outbox.Message) { m.ScheduledFor = time.Now().Add(-time.Hour) },
		"delay": func(m *outbox.Message) { m.Delay = time.Hour },
	} {
		enqueue(t, db, keyedUpdate(name, 1))
		claimed := pull(t, db, 1)[0]
		next := keyedUpdate(name, 2)
		set(&next)
		enqueue(t, db, next)
		require.Equal(t, outbox.StatusPending, must(outbox.Fail(db, claimed.Token, errRetry))(t), name)
		require.Nil(t, record(t, db, claimed.ID).CancelledAt, name)
		require.NotNil(t, record(t, db, claimed.ID).ReplacedAt, name)
		outboxtest.Elapse(t, db, 2*time.Hour)
		require.Equal(t, []string{"1", "2"}, versions(deliverAll(t, db)), name)
	}
}

func checkReplacePostponesClaimed(t *testing.T, db *gorm.DB) {
	install(t, db)
	for name, updatedFirst := range map[string]bool{"postponed": false, "updated first": true} {
		old := keyedUpdate(name, 1)
		id := enqueue(t, db, old)[0].ID
		claimed := pull(t, db, 1)[0]
		if updatedFirst {
			enqueue(t, db, keyedUpdate(name, 2))
		}
		later := keyedUpdate(name, 3)
		later.ScheduledFor = time.Now().AddDate(0, 1, 0)
		successor := enqueue(t, db, later)[0].ID

		require.False(t, enqueue(t, db, old)[0].New, "%s, while it is claimed", name)
		require.Equal(t, outbox.StatusCancelled, must(outbox.Fail(db, claimed.Token, errRetry))(t))
		require.False(t, enqueue(t, db, old)[0].New, "%s, when it has ended", name)
		require.NotNil(t, record(t, db, id).CancelledAt, name)
		require.NotNil(t, record(t, db, id).ReplacedAt, name)
		require.Equal(t, outbox.StatusPending, record(t, db, successor).Status, name)
	}
	outboxtest.Elapse(t, db, 24*time.Hour)
	require.Empty(t, deliverAll(t, db))
	outboxtest.Elapse(t, db, 31*24*time.Hour)
	require.Equal(t, []string{"3", "3"}, versions(deliverAll(t, db)))
}

// checkReplaceBusyKey updates the key between each claim and its attempt.
func checkReplaceBusyKey(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, update("price", 0))
	for version := range 5 {
		claimed := pull(t, db, 10)
		require.Len(t, claimed, 1)
		require.JSONEq(t, strconv.Itoa(2*version), string(claimed[0].Payload))
		enqueue(t, db, update("price", 2*version+1))
		enqueue(t, db, update("price", 2*version+2))
		require.Nil(t, record(t, db, claimed[0].ID).CancelledAt, "a worker would not start it")
		require.NoError(t, outbox.Complete(db, claimed[0].Token, ""))
	}
}
