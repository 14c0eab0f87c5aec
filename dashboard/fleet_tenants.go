package dashboard

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/internal/store"
)

// forOneTenant refuses an action by a key or a header if it could reach several tenants, as one
// database does. Otherwise it returns next, which then fails for the databases that it could not
// check.
func (f *Fleet) forOneTenant(
	r *http.Request, verb Verb, q url.Values, next question,
) (question, error) {
	q = maps.Clone(q)
	dropRefusedStatuses(verb, q)
	filter, invalid := filterFor(verb, q)
	if invalid != nil || !health.MayBeShared(filter) {
		return next, nil // it refuses an invalid filter itself
	}
	o := outbox.Operation{Action: string(verb), Filter: filter}
	failed := map[string]error{}
	ask := func(destinations bool) (found []store.KeyHolder, missing []string) {
		read := unlessFailed(failed, func(h *Handler, r *http.Request) (view, error) {
			db := h.db.WithContext(r.Context())
			holders, err := health.KeyHolders(db, h.options.Plugin, o, destinations)
			return view{Data: holders}, err
		})
		for _, p := range askAll(f.databases, r, read) {
			if p.Error == "" {
				found = append(found, p.Result.([]store.KeyHolder)...)
				continue
			}
			failed[p.Database] = refusal{p.view.Status, p.Error}
			missing = append(missing, p.Database)
		}
		return found, missing
	}
	err := health.CheckTenants(filter, ask)
	if errors.Is(err, health.ErrUnchecked) {
		err = refusal{http.StatusServiceUnavailable,
			"Nothing was changed, because " + err.Error() + ". Set the tenant, or try again later."}
	}
	return unlessFailed(failed, next), err
}

// unlessFailed returns a question that repeats the errors of the databases that have failed. Each
// of the others gets a new time limit, because a database that hangs has used up the request's.
func unlessFailed(failed map[string]error, q question) question {
	return func(h *Handler, r *http.Request) (view, error) {
		if err := failed[h.database]; err != nil {
			return view{}, err
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), h.options.Timeout)
		defer cancel()
		return q(h, r.WithContext(ctx))
	}
}
