package dashboard

import (
	"errors"
	"net/http"
	"net/url"
)

// Verb is the kind of an [Action].
type Verb string

// The verbs.
const (
	View    Verb = "view"    // see a page; Options.Reveal decides about private data
	Pause   Verb = "pause"   // pause or resume the delivery of a lane
	Redrive Verb = "redrive" // send messages again, or at once instead of later
	Cancel  Verb = "cancel"  // withdraw messages that have not been sent
	Purge   Verb = "purge"   // delete records that have ended, or the content of messages
)

// Action is what a user wants to do. Options.Authorize decides about it.
type Action struct {
	// Verb is the kind of the action.
	Verb Verb
	// Topic is the only topic that the action concerns. Empty: any topic.
	Topic string
	// TenantID is the only tenant that the action concerns. Empty: any tenant.
	TenantID string
}

// ReadOnly is a value for Options.Authorize. It allows everyone who reaches the dashboard to view
// it, and nobody to change anything.
func ReadOnly(_ *http.Request, a Action) error {
	if a.Verb == View {
		return nil
	}
	return errors.New("this dashboard is read-only")
}

// on returns the action for the topic and the tenant of a query or a form.
func on(verb Verb, q url.Values) Action {
	q = filterQuery(q)
	return Action{Verb: verb.right(), Topic: q.Get("topic"), TenantID: q.Get("tenant")}
}

// authorize returns an error for the response if the user may not perform the action.
func (s *site) authorize(r *http.Request, a Action) error {
	if err := s.options.Authorize(r, a); err != nil {
		return refusal{
			http.StatusForbidden, "You may not " + string(a.Verb) + " this: " + err.Error(),
		}
	}
	return nil
}

// actor returns the name of the user, or "" if it is unknown.
func (s *site) actor(r *http.Request) string {
	if s.options.Actor == nil {
		return ""
	}
	return s.options.Actor(r)
}

// audit logs an action of the user.
func (s *site) audit(r *http.Request, a Action, attributes ...any) {
	attributes = append([]any{
		"actor", s.actor(r), "action", a.Verb, "topic", a.Topic, "tenant_id", a.TenantID,
	}, attributes...)
	s.options.Logger.InfoContext(r.Context(), "outbox: dashboard action", attributes...)
}
