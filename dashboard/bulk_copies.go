package dashboard

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/gorm-outbox/outbox"
)

// After a correction, the copy is the only message that can still reach the right person. A
// confirmation therefore says if its action would end one.

// other is a message to another address that an erasure includes.
type other struct {
	ID     int64         `json:"id"`
	Status outbox.Status `json:"status"`

	Record outbox.Record `json:"-"`
}

// readOthers returns at most a page of the messages with these IDs, the unfinished ones first.
// Errors are ignored, because the page shows the count of these messages anyway.
func (h *Handler) readOthers(r *http.Request, q url.Values, ids []int64) (others []other) {
	if len(ids) == 0 || h.authorize(r, on(View, q)) != nil {
		return nil
	}
	records, _ := h.readByID(r, q, ids)
	var finished []other
	for _, m := range records {
		if o := (other{m.ID, m.Status, masked(m)}); m.Status.Terminal() {
			finished = append(finished, o)
		} else {
			others = append(others, o)
		}
	}
	others = append(others, finished...)
	return others[:min(len(others), pageSize)]
}

// readByID returns the records with the first maxValues of these IDs, within the topic and the
// tenant of a query.
func (h *Handler) readByID(r *http.Request, q url.Values, ids []int64) ([]outbox.Record, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	lane := laneOf(q)
	return h.options.Plugin.List(h.db.WithContext(r.Context()), outbox.ListOptions{
		Filter: outbox.Filter{
			IDs: ids[:min(len(ids), maxValues)], Topic: lane.Topic, TenantID: lane.TenantID,
			Limit: maxValues,
		},
	})
}

// EndsOthers reports whether an erasure ends a listed message that has yet to reach its address.
func (c confirmation) EndsOthers() bool {
	return slices.ContainsFunc(c.Others, func(o other) bool { return !o.Status.Terminal() })
}

// selectedCopy returns the only selected message if it is the copy of another, and otherwise nil.
func (h *Handler) selectedCopy(r *http.Request, named []outbox.Record) *message {
	if len(named) != 1 {
		return nil
	}
	m := message{Record: masked(named[0])}
	if m.Original = h.original(r, m); m.Original == nil {
		return nil
	}
	m.CanReveal = h.mayReveal(r, m.Record)
	return &m
}
