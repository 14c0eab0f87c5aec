package outbox

import (
	"context"
	"log/slog"
	"reflect"
	"runtime/debug"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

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
