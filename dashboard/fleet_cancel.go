package dashboard

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/gorm-outbox/outbox"
)

// A Fleet pauses a lane in every database, but starts an operation only in those that have messages
// to cancel, and a confined user may not list the operations at all. The page that follows a
// cancellation therefore finds the pauses through the parameter "cancel".

// withCancellation adds the lane and the start of a cancellation's filter to the URL of a page.
func withCancellation(page string, form url.Values) string {
	q := only(form, "topic", "tenant", "type", "from")
	if !q.Has("topic") { // no pause covers all topics
		return page
	}
	return withParameter(page, "cancel", q.Encode())
}

// cancelled returns the filter of the cancellation that has led to a page. It returns nil if there
// is none, or if the user may not see its messages.
func (h *Handler) cancelled(r *http.Request) url.Values {
	q := cancelling(r.URL.Query())
	if q == nil || !isForPerson(r) || h.authorize(r, on(View, q)) != nil {
		return nil
	}
	return q
}

// toResume returns those of the pauses that the list does not show already. It returns none during
// a cancellation, because resuming would send its remaining messages.
func (l operationList) toResume(pauses []outbox.LaneState) []outbox.LaneState {
	if slices.ContainsFunc(l.Operations, func(op operation) bool {
		return op.Action == Cancel && op.State == outbox.OperationRunning
	}) {
		return nil
	}
	if l.AfterCancel == nil {
		return pauses
	}
	return slices.DeleteFunc(pauses, func(pause outbox.LaneState) bool {
		return slices.ContainsFunc(l.AfterCancel.Pauses, func(shown outbox.LaneState) bool {
			return shown.Lane == pause.Lane
		})
	})
}
