package dashboard

import (
	"net/http"
	"slices"

	"github.com/gorm-outbox/outbox"
)

// workerList is the page of all processors.
type workerList struct {
	Workers []worker `json:"workers"`
}

// worker is a processor on a page.
type worker struct{ outbox.Worker }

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

// Releasable reports whether the worker is dead and still holds leases.
func (w worker) Releasable() bool { return w.State == outbox.WorkerDead && w.Leases > 0 }

func (h *Handler) workersPage(r *http.Request) (view, error) {
	all, err := h.options.Plugin.Workers(h.db.WithContext(r.Context()))
	data := workerList{[]worker{}}
	for _, w := range all {
		data.Workers = append(data.Workers, worker{w})
	}
	// The page does not refresh itself, because counting the leases reads the whole backlog.
	return view{Template: "workers", Title: "Workers", Data: data}, err
}

// release ends the leases of a dead worker. They can be in any topic, so the user must be allowed
// to redrive all. The worker may have come back since the page was shown.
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
	is := func(state outbox.WorkerState) bool {
		return slices.ContainsFunc(all, func(w outbox.Worker) bool {
			return w.Owner == owner && w.State == state
		})
	}
	if !is(outbox.WorkerDead) || is(outbox.WorkerRunning) {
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
