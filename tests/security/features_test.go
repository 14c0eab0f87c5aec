package security

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var everyOption = outbox.Plugin{
	WakeUp: true, Route: outbox.RouteByType(map[string][]string{"routed": {"email", "sms"}}),
	Undelivered: map[string]func(*gorm.DB, outbox.Record) error{"whatsapp": sendSMSInstead},
}

// roles has a handle for each task of docs/roles.md. The owner only lets time pass.
type roles struct{ owner, app, worker, hooks, operator, support *gorm.DB }

func (r roles) useEveryFeature(t *testing.T) {
	r.useBasicFeatures(t)
	r.useFurtherFeatures(t)
}

// useBasicFeatures does what needs none of the additional grants.
func (r roles) useBasicFeatures(t *testing.T) {
	r.enqueue(t)
	r.deliver(t)
	r.receive(t)
	r.inspect(t)
	r.operate(t)
}

func (r roles) useFurtherFeatures(t *testing.T) {
	r.replaceAndCancel(t)
	r.fallBack(t)
	r.changeContent(t)
	r.retain(t)
}

// must takes the result of a function that only has to succeed.
func must(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		require.NoError(t, err)
	}
}

func inTransaction(t *testing.T, db *gorm.DB, do func(tx *gorm.DB)) {
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		do(tx)
		return nil
	}))
}

func (r roles) process(t *testing.T, topics map[string]outbox.TopicConfig) outbox.Summary {
	p := (&rig.Rig{TB: t}).Processor(r.worker, outbox.ProcessorConfig{Owner: "worker", Topics: topics})
	summary := p.ProcessAll(t.Context())
	require.Zero(t, summary.Errors, summary.LastError)
	return summary
}

func (r roles) enqueue(t *testing.T) {
	keyed := rig.Keyed("sent", "acme", "2")
	require.True(t, rig.Enqueue(t, r.app, keyed)[0].New)
	require.False(t, rig.Enqueue(t, r.app, keyed, rig.Keyed("sent", "acme", "1"))[0].New)
	late := rig.Keyed("late", "acme", "lapsed")
	withdrawn := rig.Enqueue(t, r.app, late)[0]
	inTransaction(t, r.operator, func(tx *gorm.DB) {
		require.EqualValues(t, 1, mustCount(t)(outbox.Cancel(tx, outbox.Filter{IDs: []int64{withdrawn.ID}})))
	})
	require.True(t, rig.Enqueue(t, r.app, late)[0].New)
	rig.Enqueue(t, r.app, rig.Mail("retried"), rig.Mail("rejected"), rig.Mail("suppressed"),
		outbox.Message{Type: "routed", OrderingKey: "order:1", MessageID: "8a59f4f5-d4a5-4f9f-8351-000000000001"},
		outbox.Message{Topic: "email", TenantID: "paused"},
		outbox.Message{Topic: "batches"}, outbox.Message{Topic: "batches"})
}

func (r roles) deliver(t *testing.T) {
	paused := outbox.Lane{Topic: "email", TenantID: "paused"}
	require.NoError(t, outbox.Pause(r.operator, paused, outbox.PauseOptions{}))
	require.NoError(t, outbox.SetRate(r.operator, outbox.TenantRate{Topic: "email", TenantID: "acme", PerSecond: 1000}))
	lost, err := outbox.Batch(outbox.BatchConfig{Size: 2, Keyed: true},
		func(context.Context, []outbox.Delivery) ([]outbox.BatchResult, error) {
			return nil, io.ErrUnexpectedEOF
		})
	require.NoError(t, err)
	suppress := outbox.Suppress(func(_ context.Context, d outbox.Delivery) (reason string, err error) {
		return map[string]string{"suppressed": "unsubscribed"}[d.Type], nil
	})
	dead := 0
	summary := r.process(t, map[string]outbox.TopicConfig{
		"email": {
			Transport: rig.ByType, Before: suppress,
			DeadLetter: func(*gorm.DB, outbox.Record) error { dead++; return nil },
		},
		"sms":     {Transport: outbox.TransportFunc(rig.Accept), Rate: policy.Rate{PerSecond: 1000}},
		"batches": {Transport: lost},
	})
	require.Equal(t, []int{5, 3, 1}, []int{summary.Sent, summary.Retried, dead})
	must(t)(outbox.Resume(r.operator, paused))
}

func (r roles) receive(t *testing.T) {
	inTransaction(t, r.hooks, func(tx *gorm.DB) {
		found, err := outbox.RecordReport(tx, outbox.DeliveryReport{
			ExternalID: "accepted", Status: outbox.ReportDelivered, At: time.Now(),
		})
		require.NoError(t, err)
		require.True(t, found)
		must(t)(outbox.ConsumeOnce(tx, "billing", "1", func(*gorm.DB) error { return nil }))
		must(t)(outbox.ConsumeOnceFor(tx, "acme", "billing", "2", func(*gorm.DB) error { return nil }))
	})
}

// inspect reads what the dashboard shows.
func (r roles) inspect(t *testing.T) {
	db, all := r.operator, outbox.Filter{All: true}
	records, err := outbox.List(db, outbox.ListOptions{Filter: all})
	require.NoError(t, err)
	for _, record := range records {
		must(t)(outbox.Explain(db, record.ID))
	}
	must(t)(outbox.Get(db, records[0].ID, outbox.GetOptions{}))
	must(t)(outbox.Search(db, outbox.SearchOptions{Text: records[0].MessageID}))
	must(t)(outbox.Count(db, all))
	must(t)(outbox.Stats(db))
	must(t)(outbox.Backlog(db))
	must(t)(outbox.StatsByMinute(db, time.Hour))
	must(t)(outbox.Failing(db, all))
	must(t)(outbox.Failures(db, all))
	must(t)(outbox.TopTenants(db, "email"))
	must(t)(outbox.Lanes(db))
	must(t)(outbox.Plugin{}.Rates(db))
	workers, err := outbox.Workers(db)
	require.NoError(t, err)
	require.Len(t, workers, 1)
}

func (r roles) operate(t *testing.T) {
	db, all := r.operator, outbox.Filter{All: true}
	operation, err := outbox.Plugin{}.BeginOperation(db, outbox.Operation{Action: "redrive", Filter: all})
	require.NoError(t, err)
	operation, err = outbox.Plugin{}.RunOperation(db, operation, func(db *gorm.DB, progress func(int64)) (int64, error) {
		return outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{Type: "rejected", Many: true}, Progress: progress})
	})
	require.NoError(t, err)
	require.EqualValues(t, 1, operation.Done)
	must(t)(outbox.Plugin{}.StopOperation(db, operation.ID))
	must(t)(outbox.Operations(db, 10))
	must(t)(outbox.ReleaseLeases(db, "worker"))
	waiting := outbox.Filter{Topic: "batches", Statuses: []outbox.Status{outbox.StatusPending}, Many: true}
	require.EqualValues(t, 2, mustCount(t)(outbox.Redrive(db, outbox.RedriveOptions{Filter: waiting})))
	require.EqualValues(t, 5, mustCount(t)(outbox.CancelAll(db, outbox.CancelOptions{Filter: all})))
	require.Positive(t, mustCount(t)(outbox.Purge(db, outbox.PurgeOptions{Before: time.Now().Add(time.Hour), Filter: outbox.Filter{All: true}})))
	must(t)(outbox.PurgeConsumed(db, time.Hour))
}

func (r roles) replaceAndCancel(t *testing.T) {
	update := outbox.Message{Topic: "prices", OrderingKey: "product:1", Replace: true}
	rig.Enqueue(t, r.app, update, update)
	update.IdempotencyKey, update.Delay = "latest", time.Minute
	rig.Enqueue(t, r.app, update)
	inTransaction(t, r.app, func(tx *gorm.DB) {
		require.EqualValues(t, 1, mustCount(t)(outbox.Cancel(tx, outbox.Filter{IdempotencyKey: "latest"})))
	})
	rig.Enqueue(t, r.app, update)
	latest := outbox.CancelOptions{Filter: outbox.Filter{IdempotencyKey: "latest"}}
	require.EqualValues(t, 1, mustCount(t)(outbox.CancelAll(r.app, latest)))
}

// sendSMSInstead writes what the example of docs/dead-letters.md does.
func sendSMSInstead(tx *gorm.DB, r outbox.Record) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "sms", Type: r.Type, TenantID: r.TenantID, Recipient: r.Recipient, Payload: r.Payload,
		IdempotencyKey: fmt.Sprint("fallback:", r.ID),
	})
	return err
}

func (r roles) fallBack(t *testing.T) {
	rig.Enqueue(t, r.app,
		outbox.Message{Topic: "whatsapp", Type: "rejected", Recipient: address},
		outbox.Message{Topic: "whatsapp", Type: "reported"})
	sms := &rig.Mailbox{}
	topics := map[string]outbox.TopicConfig{
		"whatsapp": {Transport: rig.ByType, DeadLetter: sendSMSInstead}, "sms": {Transport: sms},
	}
	r.process(t, topics)
	inTransaction(t, r.hooks, func(tx *gorm.DB) {
		id := rig.Scalar[string](t, r.owner, "SELECT external_id FROM outbox WHERE type = 'reported'")
		must(t)(outbox.RecordReport(tx, outbox.DeliveryReport{ExternalID: id, Status: outbox.ReportFailed, At: time.Now()}))
	})
	r.process(t, topics)
	require.Equal(t, []string{"rejected", "reported"}, sms.Types())
}

func (r roles) changeContent(t *testing.T) {
	db, person := r.support, outbox.Filter{Recipient: address}
	found, err := outbox.Search(db, outbox.SearchOptions{Text: address, Recipients: true, Reveal: true})
	require.NoError(t, err)
	require.Len(t, found.Records, 2)
	require.EqualValues(t, 1, mustCount(t)(outbox.SendAgain(db, outbox.RedriveOptions{Filter: person})))
	pending := rig.Enqueue(t, r.app, rig.Keyed("revised", "acme", "revised"))[0]
	inTransaction(t, db, func(tx *gorm.DB) {
		revised, err := outbox.Revise(tx, pending.ID, outbox.Revision{Recipient: new(address), Payload: 2})
		require.NoError(t, err)
		require.True(t, revised)
	})
	require.EqualValues(t, 4, mustCount(t)(outbox.Redact(db, outbox.CancelOptions{Filter: person})))
	must(t)(outbox.Remaining(db, person))
}

// retain deletes as a processor does, with DeleteSent too, which needs the same privilege.
func (r roles) retain(t *testing.T) {
	archived := 0
	retention := outbox.Retention{
		Sent: time.Hour, Dead: time.Hour, Consumed: time.Hour,
		Sink: func(_ *gorm.DB, records []outbox.Record) error { archived += len(records); return nil },
	}
	rig.Exec(t, r.owner, "UPDATE outbox SET created_at = '2020-01-01'")
	rig.Exec(t, r.owner, "UPDATE outbox SET sent_at = '2020-01-01' WHERE sent_at IS NOT NULL")
	rig.Exec(t, r.owner, "UPDATE outbox_processed SET processed_at = '2020-01-01'")
	must(t)(outbox.ApplyRetention(t.Context(), r.hooks, outbox.Retention{Consumed: time.Hour}))
	require.Zero(t, rig.Count(t, r.owner, "outbox_processed"))
	must(t)(outbox.ApplyRetention(t.Context(), r.worker, retention))
	require.Positive(t, archived)
}
