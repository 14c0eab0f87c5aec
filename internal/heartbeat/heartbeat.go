// Package heartbeat keeps a processor's row in the workers table up to date.
package heartbeat

import (
	"context"
	"log/slog"
	"reflect"
	"runtime/debug"
	"strings"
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
)

// Writer writes the heartbeats of one processor.
type Writer struct {
	store *store.Store
	db    *gorm.DB
	of    Processor
	every time.Duration

	mu      sync.Mutex
	runs    int       // calls of Run that have not returned
	started bool      // the row has the start of this processor
	next    time.Time // earliest time of the next write
	refused bool      // the database has refused the last write
}

// Processor describes the processor that a Writer reports on.
type Processor struct {
	Table, Owner string        // the outbox table and the processor's lease owner
	Topics       []string      // sorted
	PollInterval time.Duration // heartbeats are never more frequent than polls
	Logger       *slog.Logger  // receives a warning if the database rejects heartbeats
}

// New returns a Writer for p. It does not access the database.
func New(s *store.Store, db *gorm.DB, p Processor) *Writer {
	return &Writer{store: s, db: db, of: p, every: max(beatEvery, p.PollInterval)}
}

// Start writes heartbeats until the returned function is called, which records the stop. They
// continue after ctx has ended, while Run finishes its attempts.
func (h *Writer) Start(ctx context.Context) (stop func()) {
	ctx = context.WithoutCancel(ctx)
	running, cancel := context.WithCancel(ctx)
	h.addRuns(1)
	var beating sync.WaitGroup
	beating.Go(func() {
		for running.Err() == nil {
			h.write(ctx, store.ModeRunning, beatsMissed*h.every+beatTimeout)
			select {
			case <-time.After(h.every):
			case <-running.Done():
			}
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

// Scheduled records a call of ProcessOnce.
func (h *Writer) Scheduled(ctx context.Context) {
	h.write(ctx, store.ModeScheduled, store.ScheduledFor)
}

func (h *Writer) addRuns(n int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.runs += n
	return h.runs
}

// write writes a heartbeat. Deliveries do not depend on it, so it returns no error.
func (h *Writer) write(ctx context.Context, mode string, valid time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	early := time.Now().Before(h.next)
	if early && h.refused || mode == store.ModeScheduled && (early || h.runs > 0) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	err := h.store.Beat(h.db.WithContext(ctx), store.Heartbeat{
		Owner: h.of.Owner, Topics: h.of.Topics, Version: libraryVersion(), Mode: mode,
		Valid: valid, First: !h.started,
	})
	h.started = h.started || err == nil
	h.next = time.Now().Add(h.every)
	refused := store.RefusesStatement(err) && !store.RefusesValues(err)
	if refused {
		h.next = time.Now().Add(beatRest)
	}
	if refused && !h.refused {
		h.of.Logger.Warn("outbox: cannot write heartbeats; run Migrate and grant table access",
			"table", h.of.Table+"_workers", "error", store.ErrorCode(err))
	}
	h.refused = refused
}

// libraryVersion returns the version of this module in the program, or an empty string.
var libraryVersion = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	root := strings.TrimSuffix(reflect.TypeFor[Writer]().PkgPath(), "/internal/heartbeat")
	for _, module := range append(info.Deps, &info.Main) {
		if module.Path == root {
			return module.Version
		}
	}
	return ""
})
