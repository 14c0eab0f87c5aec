package outbox

import (
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// WorkerState is the state of a [Worker].
type WorkerState string

// The states of a worker.
const (
	WorkerRunning   WorkerState = "running"   // its Run sends heartbeats
	WorkerStopped   WorkerState = "stopped"   // its Run has returned
	WorkerDead      WorkerState = "dead"      // it has missed three heartbeats
	WorkerScheduled WorkerState = "scheduled" // it calls ProcessAll or ProcessOnce
	WorkerUnlisted  WorkerState = "unlisted"  // it holds leases, but has written no heartbeat
)

// Worker describes a [Processor] in any process. In JSON, its fields have snake_case names.
type Worker struct {
	// Owner is its [ProcessorConfig].Owner. The processors of a process share the default one.
	Owner string `json:"owner"`
	// Topics are the topics that it delivers, sorted. For an unlisted worker, they are the topics
	// of its leases.
	Topics []string `json:"topics"`
	// Version is the version of this library in its program. Empty: unknown.
	Version string `json:"version"`
	// State says whether it is running. A worker that cannot reach the database also looks dead.
	State WorkerState `json:"state"`
	// StartedAt is its first heartbeat, by the database clock. Nil: it is unlisted.
	StartedAt *time.Time `json:"started_at"`
	// LastSeenAt is its last heartbeat or scheduled run. Nil: it is unlisted.
	LastSeenAt *time.Time `json:"last_seen_at"`
	// Leases counts the messages on which it holds a valid lease; see [ReleaseLeases].
	Leases int64 `json:"leases"`
}

// Workers lists the processors of the outbox, by owner, followed by the unlisted ones.
//
// [Processor.Run] writes a heartbeat every ten seconds, or every PollInterval if that is longer.
// ProcessAll and ProcessOnce record their last run. A dead worker stays in the list for a week, and
// one that has stopped until another with the same topics starts. Processors of earlier releases,
// and those without privileges on the table of workers, appear only while they hold leases.
//
// To count the leases, Workers reads all records that have not ended.
func Workers(db *gorm.DB) ([]Worker, error) { return Plugin{}.Workers(db) }

// Workers is like the function [Workers], for the plugin's table.
func (p Plugin) Workers(db *gorm.DB) ([]Worker, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	rows, err := in.store.Workers(db)
	if err != nil {
		return nil, wrap("workers", err)
	}
	workers := make([]Worker, len(rows))
	for i, r := range rows {
		workers[i] = Worker{
			Owner: r.Owner, Topics: r.Topics, Version: r.Version, State: WorkerState(r.Mode),
			StartedAt: &r.Started, LastSeenAt: &r.Seen,
		}
		if r.Mode == store.ModeRunning && !r.Alive {
			workers[i].State = WorkerDead
		}
	}
	leases, err := in.store.Leases(db)
	for _, l := range leases {
		workers = addLeases(workers, l)
	}
	return workers, wrap("workers", err)
}

// addLeases adds leases to the worker that holds them, which may be a new, unlisted one.
func addLeases(workers []Worker, l store.Leases) []Worker {
	i := slices.IndexFunc(workers, func(w Worker) bool {
		return w.Owner == l.Owner &&
			(w.State == WorkerUnlisted || slices.Contains(w.Topics, l.Topic))
	})
	if i < 0 {
		i = len(workers)
		workers = append(workers, Worker{Owner: l.Owner, State: WorkerUnlisted})
	}
	w := &workers[i]
	w.Leases += l.Count
	if at, found := slices.BinarySearch(w.Topics, l.Topic); !found {
		w.Topics = slices.Insert(w.Topics, at, l.Topic)
	}
	return workers
}

// ReleaseLeases ends the leases of a worker that has died, so that other workers can claim its
// messages immediately instead of waiting for the leases to expire. It returns the number of
// leases. owner is the [ProcessorConfig].Owner of the worker, which [Explain] and [List] show. As
// after an expired lease, the attempts remain counted, and a message of an at-most-once topic ends
// as failed.
//
// The worker must be dead. Messages that a live worker is sending would be sent twice. If each
// worker has a fixed Owner and never runs twice at the same time, it can call ReleaseLeases with
// its own Owner at startup, before its Processor delivers.
func ReleaseLeases(db *gorm.DB, owner string) (int64, error) {
	return Plugin{}.ReleaseLeases(db, owner)
}

// ReleaseLeases is like the function [ReleaseLeases], for the plugin's table.
func (p Plugin) ReleaseLeases(db *gorm.DB, owner string) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	if owner == "" {
		return 0, check.Invalid(
			"release leases: the owner is empty; pass the Owner of the dead worker")
	}
	if err := check.Text("owner", owner, maxName); err != nil {
		return 0, check.Invalid("release leases: %w", check.Reason(err))
	}
	n, err := in.store.ReleaseLeases(db, owner)
	return n, wrap("release leases", err)
}
