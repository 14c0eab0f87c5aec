package dashboard

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/gorm-outbox/outbox"
)

// A search keeps the topic and the tenant of the page on which it began, and so does an erasure of
// its result. Whoever erases a person usually means all their messages, so the confirmation and the
// result say what has narrowed the erasure, and offer the same search without that.

// narrowing is the input of the template "narrowed".
type narrowing struct {
	Chips []chip
	Page  layout

	// Wider is the filter of the widest search that the user may make. It is nil if that would find
	// no more.
	Wider url.Values
	// Search has the fields that repeat the search with that filter. It is nil if the recipient is
	// no longer known.
	Search url.Values
}

// Narrowing describes the filter of an erasure by recipient. It returns nil if the page is about
// something else, or if the erasure has no filter.
func (l layout) Narrowing() *narrowing {
	var filter, search url.Values
	switch data := l.Data.(type) {
	case confirmation:
		if data.Person != nil {
			filter, search = filterQuery(data.Filter), url.Values{"text": {data.Person.Recipient}}
		}
	case operation:
		if data.Action.erases() && data.selection.Recipient != "" {
			filter = data.Filter
		}
		if data.remembered {
			search = url.Values{"erasure": {strconv.FormatInt(data.Number, 10)}}
		}
	}
	if len(filter) == 0 {
		return nil
	}
	return &narrowing{Chips: chips(filter), Page: l, Wider: l.wider(filter), Search: search}
}

// Widens reports whether the user may search for the recipient with fewer filters.
func (n narrowing) Widens() bool { return n.Wider != nil }

// wider returns the least of a filter's topic and tenant with which the user may search for
// recipients. It returns nil if they need all that the filter has.
func (l layout) wider(filter url.Values) url.Values {
	for _, names := range [][]string{nil, {"tenant"}, {"topic"}} {
		q := only(filter, names...)
		if len(q) < len(scope(filter)) && l.MayView(q) && l.site.maySearch(l.request, q) {
			return q
		}
	}
	return nil
}

// maySearch reports whether the user may search private data in the topic and tenant of a query.
func (s *site) maySearch(r *http.Request, q url.Values) bool {
	return s.mayReveal(r, outbox.Record{Topic: q.Get("topic"), TenantID: q.Get("tenant")})
}

// recipientOf returns the recipient of an erasure that the user has just made, or "". The
// operations log does not store it, so only the process that ran the erasure knows it, and only
// until its next operation.
func (h *Handler) recipientOf(r *http.Request, number int64) string {
	j, here := h.operations.of(number)
	op := newOperation(here)
	if j == nil || op.Actor != h.actor(r) || op.Ended != nil && !op.endedRecently() ||
		h.authorize(r, on(op.Action, op.Filter)) != nil || !h.maySearch(r, op.Filter) {
		return ""
	}
	return op.selection.Recipient
}

// erasedRecipient returns the recipient of the erasure that a search form names, or "".
func (h *Handler) erasedRecipient(r *http.Request) string {
	number, err := strconv.ParseInt(r.PostForm.Get("erasure"), 10, 64)
	if err != nil {
		return ""
	}
	return h.recipientOf(r, number)
}
