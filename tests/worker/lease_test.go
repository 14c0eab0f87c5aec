package worker

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// shortLease is the shortest lease that a processor allows.
const shortLease = 5 * time.Second

// A worker process is stopped for longer than its lease and then goes on. The test does not touch
// the lease.
func TestAStalledProcessComesBackTooLate(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{})
	j := rig.NewJournal(t)
	stalled := startWorker(r, workerConfig{
		Journal: j.Path(), Owner: "stalled", Lease: shortLease, Timeout: 2 * time.Second, Once: true,
		Work: 500 * time.Millisecond,
	})
	r.Await("the delivery has begun", func() bool { return len(j.Events(t)) == 1 })
	require.NoError(t, stalled.cmd.Process.Signal(syscall.SIGSTOP))
	r.Start(r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports:   map[string]outbox.Transport{rig.Orders: j.Transport("second", rig.Accept)},
		PollInterval: 50 * time.Millisecond,
	}))
	r.Await("the second worker has it sent", func() bool { return r.Record().Status == outbox.StatusSent })
	recorded := r.Record()

	require.NoError(t, stalled.cmd.Process.Signal(syscall.SIGCONT))

	require.Equal(t, outbox.Summary{Claimed: 1, Lost: 1}, rig.Counts(stalled.summary()))
	require.Equal(t, recorded, r.Record())
	require.Equal(t, 2, recorded.Attempts)
	require.Equal(t, "accepted", *recorded.ExternalID)
}

func TestAMessageOfAKilledProcessIsReclaimed(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(1, outbox.Message{})
	j := rig.NewJournal(t)
	doomed := startWorker(r, workerConfig{Journal: j.Path(), Owner: "doomed", Lease: shortLease, Hang: true})
	r.Await("the delivery has begun", func() bool { return len(j.Events(t)) == 1 })
	leasedUntil := *r.Record().LeasedUntil

	doomed.kill()
	r.Start(r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports:   map[string]outbox.Transport{rig.Orders: j.Transport("second", rig.Accept)},
		PollInterval: 50 * time.Millisecond,
	}))
	r.Await("another worker has it sent", func() bool { return r.Record().Status == outbox.StatusSent })

	require.Equal(t, 2, r.Record().Attempts)
	require.Equal(t, map[int64]int{receipts[0].ID: 2}, j.Begun(t))
	require.False(t, r.Record().SentAt.Before(leasedUntil), "not before the lease ended")
}

// The claim counts the attempt, so a message that kills every worker fails without one attempt more
// than it is allowed.
func TestAMessageThatKillsItsWorkersFails(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(1, outbox.Message{MaxAttempts: 3})
	j := rig.NewJournal(t)
	for n := 1; n <= 3; n++ {
		doomed := startWorker(r, workerConfig{Journal: j.Path(), Owner: "doomed", Hang: true})
		r.Await("the delivery has begun", func() bool { return j.Begun(t)[receipts[0].ID] == n })
		require.Equal(t, n, r.Record().Attempts)
		doomed.kill()
		r.EndLeases()
	}

	p := r.Processor(
		r.Open(),
		outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: j.Transport("last", rig.Accept)}},
	)
	require.Equal(t, outbox.Summary{Claimed: 1, Failed: 1}, p.ProcessOnce(t.Context()))

	record := r.Record()
	require.Equal(t, 3, j.Begun(t)[receipts[0].ID], "no fourth call")
	require.Equal(t, outbox.StatusFailed, record.Status)
	require.Equal(t, "lease_expired", *record.LastErrorCategory)
	require.Equal(t, "lease_expired", *record.LastErrorCode)
	require.Equal(t, 3, record.Attempts)
	require.NotNil(t, record.DeadAt)
	require.Nil(t, record.SentAt)
	require.Nil(t, record.LeaseToken)
	require.Nil(t, record.LeaseOwner)
	require.Nil(t, record.LeasedUntil)
	require.Equal(t, outbox.Summary{}, p.ProcessOnce(t.Context()), "it is never seen again")
}

// A message that has waited in the queue for most of its lease must be released, not started.
func TestNoMessageIsEverInsideTwoHandlers(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	receipts := r.Enqueue(16, outbox.Message{})
	j := rig.NewJournal(t)
	var released atomic.Int64
	ended := make(chan struct{}, 2)
	ctx, cancel := context.WithTimeout(t.Context(), rig.Patience)
	defer cancel()
	for _, who := range []string{"first", "second"} {
		p := r.Processor(r.Open(), outbox.ProcessorConfig{
			Transports:  map[string]outbox.Transport{rig.Orders: j.Transport(who, slow(400*time.Millisecond))},
			Concurrency: 1, BatchSize: 10, Lease: shortLease, Timeout: shortLease / 2,
		})
		go func() {
			defer func() { ended <- struct{}{} }()
			for ctx.Err() == nil && len(j.Events(t)) < 2*len(receipts) {
				released.Add(int64(p.ProcessOnce(ctx).Released))
			}
		}()
	}
	for range 2 {
		rig.Wait(r, "a worker", ended)
	}

	require.Positive(t, released.Load())
	j.RequireNeverTwoAtATime(t)
	j.RequireOnceEach(t, receipts)
	require.Equal(t, len(receipts), r.Count("status = 'sent' AND attempts = 1"))
}

// slow is a transport that accepts after d, unless its context ends first.
func slow(d time.Duration) outbox.TransportFunc {
	return func(ctx context.Context, _ outbox.Delivery) (string, error) {
		select {
		case <-time.After(d):
			return "", nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}
