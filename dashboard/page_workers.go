package dashboard

import (
	"net/http"
	"slices"

	"github.com/gorm-outbox/outbox"
)

// workerList is the page of all processors.
type workerList struct {
	Workers   []worker `json:"workers"`
	Uncounted bool     `json:"-"` // the backlog is too large to count the leases in time
}

// Releasable reports whether the leases of any worker can be released.
func (l workerList) Releasable() bool {
	return slices.ContainsFunc(l.Workers, func(w worker) bool { return w.Releasable })
}

// worker is a processor as the Workers page shows it.
type worker struct {
	outbox.Worker
	Releasable bool `json:"-"` // it is dead and still holds leases
}

// Tone returns the CSS class of the state.
func (w worker) Tone() string {
	switch w.State {
	case outbox.WorkerRunning:
		return "good"
	case outbox.WorkerDead:
		return "bad"
	}
	return "calm"
}

// releasable reports whether an owner's leases may be released. Processors with the same owner
// share their leases, so one must be dead, and none may be running or be a scheduled job that holds
// leases.
func releasable(all []outbox.Worker, owner string) bool {
	dead := false
	for _, w := range all {
		switch {
		case w.Owner != owner:
		case w.State == outbox.WorkerRunning, w.State == outbox.WorkerScheduled && w.Leases > 0:
			return false
		case w.State == outbox.WorkerDead:
			dead = true
		}
	}
	return dead
}

// holdsUp reports whether w is dead and keeps messages waiting with its leases.
func holdsUp(all []outbox.Worker, w outbox.Worker) bool {
	return w.State == outbox.WorkerDead && w.Leases > 0 && releasable(all, w.Owner)
}

func (h *Handler) workersPage(r *http.Request) (view, error) {
	all, err := h.options.Plugin.Workers(h.db.WithContext(r.Context()))
	data := workerList{Workers: []worker{}}
	if err != nil && r.Context().Err() != nil && len(all) > 0 && !wantsJSON(r) {
		data.Uncounted, err = true, nil
	}
	for _, w := range all {
		data.Workers = append(data.Workers, worker{w, holdsUp(all, w)})
	}
	// The page does not refresh itself, because counting the leases reads the whole backlog.
	return view{Template: "workers", Title: "Workers", Data: data}, err
}

// release ends the leases of a dead worker. They can be in any topic, so the user must be allowed
// to redrive in all topics. It checks the worker again, because it may have recovered since the
// page was shown.
func (h *Handler) release(r *http.Request) (string, any, error) {
	action := Action{Verb: Redrive}
	if err := h.authorize(r, action); err != nil {
		return "", nil, err
	}
	db := h.db.WithContext(r.Context())
	owner := r.PostForm.Get("owner")
	all, err := h.options.Plugin.Workers(db)
	if err != nil {
		return "", nil, err
	}
	if !releasable(all, owner) {
		return "", nil, refusal{http.StatusConflict, "Nothing was changed: the worker is not dead."}
	}
	n, err := h.options.Plugin.ReleaseLeases(db, owner)
	if err != nil {
		return "", nil, err
	}
	h.overview.expire()
	h.audit(r, action, "owner", owner, "released", n)
	h.record(r, outbox.Operation{
		Action: "release", Note: owner, Done: n, State: outbox.OperationFinished,
	})
	return "workers", map[string]int64{"released": n}, nil
}
