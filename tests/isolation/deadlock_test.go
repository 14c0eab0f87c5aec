package isolation

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A worker's write and the app's need the same records in opposite orders. The worker skips the
// app's record and writes it later, so neither is rolled back.
func TestIsolation_AWriteDoesNotDeadlock(t *testing.T) {
	t.Parallel()
	d := newDeadlock(t)
	d.appAsks()
	d.Await("the app waits for the worker", func() bool { return d.waiting("app") })
	d.workerGoesOn()

	require.NoError(t, rig.Wait(d.Rig, "the app's write", d.answer))
	require.NoError(t, d.app.Commit().Error)
	d.requireSent()
	require.Equal(t, 2, d.Count("report_status = 'delivered'"))
}

// deadlock is a worker that has locked the second of three records and will need the third, and an
// app that has locked the third.
type deadlock struct {
	*rig.Rig
	receipts     []outbox.Receipt
	round        <-chan outbox.Summary
	attempts     chan int64
	app          *gorm.DB
	answer       chan error // to the app
	workerGoesOn func()
}

func newDeadlock(t *testing.T) *deadlock {
	r := rig.New(t)
	r.Exec(stopTrigger)
	d := &deadlock{
		Rig: r, receipts: r.Enqueue(3, outbox.Message{}), attempts: make(chan int64, 10), answer: make(chan error, 1),
	}
	firstGoesOn := stopWriteOf(r, d.receipts[0])
	d.workerGoesOn = stopWriteOf(r, d.receipts[1])
	turns := map[int64]chan struct{}{}
	for _, receipt := range d.receipts {
		turns[receipt.ID] = make(chan struct{})
	}
	worker := r.Open(rig.Setting("application_name", "worker"))
	d.round = r.Round(context.Background(), r.Processor(worker, outbox.ProcessorConfig{
		Transports: rig.Only(
			func(_ context.Context, d outbox.Delivery) (string, error) { <-turns[d.ID]; return "accepted", nil },
		),
		OnEvent: rig.OnAttempt(func(a outbox.Attempt) { d.attempts <- a.Delivery.ID }),
	}))
	for i, receipt := range d.receipts { // the last two while the first is being written: they are the next write
		close(turns[receipt.ID])
		require.Equal(t, receipt.ID, rig.Wait(r, "an attempt", d.attempts))
		if i == 0 {
			awaitStop(d.Rig)
		}
	}
	d.app = r.Open(rig.Setting("application_name", "app")).Begin()
	require.NoError(t, d.app.Error)
	found, err := outbox.RecordReport(d.app, arrived(d.receipts[2]))
	require.NoError(t, err)
	require.True(t, found)
	firstGoesOn()
	d.Await("the first is written", func() bool { return r.Count("status = 'sent'") == 1 })
	awaitStop(d.Rig)
	return d
}

// appAsks lets the app lock the record of the worker.
func (d *deadlock) appAsks() {
	go func() {
		_, err := outbox.RecordReport(d.app, arrived(d.receipts[1]))
		d.answer <- err
	}()
}

// requireSent requires that everything was delivered once.
func (d *deadlock) requireSent() {
	d.Helper()
	require.Equal(d, outbox.Summary{Claimed: 3, Sent: 3}, rig.Counts(rig.Wait(d.Rig, "the round", d.round)))
	require.Equal(d, 3, d.Count("status = 'sent' AND attempts = 1"))
	require.Empty(d, d.attempts)
}

// waiting reports whether a side waits for the other's record.
func (d *deadlock) waiting(side string) bool {
	d.Helper()
	return rig.Scalar[int](d, d.DB, `SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND wait_event IN ('transactionid', 'tuple') AND application_name = ?`, side) > 0
}

const stopTrigger = `
CREATE FUNCTION stop() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF NEW.status = 'sent' AND OLD.status <> 'sent' THEN PERFORM pg_advisory_xact_lock_shared(NEW.id); END IF;
	RETURN NEW;
END $$;
CREATE TRIGGER stop BEFORE UPDATE ON outbox FOR EACH ROW EXECUTE FUNCTION stop()`

// stopWriteOf makes the write that records the message as sent wait there, with its locks, until
// goOn is called.
func stopWriteOf(r *rig.Rig, receipt outbox.Receipt) (goOn func()) {
	r.Helper()
	lock := r.DB.Begin()
	r.Cleanup(func() { lock.Rollback() })
	require.NoError(r, lock.Exec("SELECT pg_advisory_xact_lock(?)", receipt.ID).Error)
	return func() { require.NoError(r, lock.Commit().Error) }
}

// awaitStop waits until a write has stopped.
func awaitStop(r *rig.Rig) {
	r.Helper()
	r.Await("a write stops", func() bool {
		return rig.Scalar[int](r, r.DB, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event = 'advisory'`) > 0
	})
}
