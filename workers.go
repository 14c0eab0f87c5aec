package outbox

import (
	"context"
	"log/slog"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"time"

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

const (
	// beatEvery is the shortest time between two heartbeats.
	beatEvery = 10 * time.Second
	// beatsMissed is the number of missed heartbeats after which a processor counts as dead.
	beatsMissed = 3
	// beatTimeout limits a write, so that it delays a scheduled run or a shutdown only a little.
	beatTimeout = 2 * time.Second
	// beatRest is the pause after the database has refused a heartbeat. A missing privilege is no
	// reason to fill the log of the server.
	beatRest = 10 * time.Minute
	// scheduledFor is how long a scheduled run counts as serving its topics.
	scheduledFor = 15 * time.Minute
)

// heartbeat keeps the row of a processor in the table of workers up to date.
type heartbeat struct {
	in     *installation
	db     *gorm.DB
	log    *slog.Logger
	owner  string
	topics []string
	every  time.Duration

	mu      sync.Mutex
	runs    int       // calls of Run that have not returned
	started bool      // the row has the start of this processor
	next    time.Time // earliest time of the next write
	refused bool      // the database has refused the last write
}

func newHeartbeat(in *installation, db *gorm.DB, cfg ProcessorConfig) *heartbeat {
	return &heartbeat{
		in: in, db: db, log: cfg.Logger, owner: cfg.Owner, topics: sortedKeys(cfg.topics()),
		every: max(beatEvery, cfg.PollInterval),
	}
}

// start writes heartbeats until the returned function is called, which records the stop. They
// continue after ctx has ended, while Run finishes its attempts.
func (h *heartbeat) start(ctx context.Context) (stop func()) {
	ctx = context.WithoutCancel(ctx)
	running, cancel := context.WithCancel(ctx)
	h.addRuns(1)
	var beating sync.WaitGroup
	beating.Go(func() {
		for running.Err() == nil {
			h.write(ctx, store.ModeRunning, beatsMissed*h.every+beatTimeout)
			pause(running, h.every)
		}
	})
	return func() {
		cancel()
		beating.Wait()
		if h.addRuns(-1) == 0 {
			h.write(ctx, store.ModeStopped, 0)
		}
	}
}

func (h *heartbeat) addRuns(n int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.runs += n
	return h.runs
}

// write writes a heartbeat. Deliveries do not depend on it, so it returns no error.
func (h *heartbeat) write(ctx context.Context, mode string, valid time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	early := time.Now().Before(h.next)
	if early && h.refused || mode == store.ModeScheduled && (early || h.runs > 0) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	err := h.in.store.Beat(h.db.WithContext(ctx), store.Heartbeat{
		Owner: h.owner, Topics: h.topics, Version: libraryVersion(), Mode: mode, Valid: valid,
		First: !h.started,
	})
	h.started = h.started || err == nil
	h.next = time.Now().Add(h.every)
	refused := store.RefusesStatement(err) && !store.RefusesValues(err)
	if refused {
		h.next = time.Now().Add(beatRest)
	}
	if refused && !h.refused {
		h.log.Warn("outbox: this processor cannot list itself; migrate, and grant it access to "+
			"the table", "table", h.in.plugin.Table+"_workers", "error", store.ErrorCode(err))
	}
	h.refused = refused
}

// libraryVersion returns the version of this module in the program, or an empty string.
var libraryVersion = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, module := range append(info.Deps, &info.Main) {
		if module.Path == reflect.TypeFor[Worker]().PkgPath() {
			return module.Version
		}
	}
	return ""
})
