package dashboard

import (
	"maps"
	"net/url"

	"github.com/gorm-outbox/outbox"
)

// Options.Authorize can confine a user to a tenant or a topic. Links must then keep that part of
// the filter, and must not lead to the pages about all messages.

// MayView reports whether to link to the messages that a filter selects. Authorize may need a
// query, so its refusal means nothing once the request's time is up, and it is not asked for the
// error pages that have no time limit. The linked page checks the permission itself.
func (l layout) MayView(q url.Values) bool {
	ctx := l.request.Context()
	_, limited := ctx.Deadline()
	return !limited || l.May(View, q.Get("topic"), q.Get("tenant")) || ctx.Err() != nil
}

// SeesAll reports whether the user may open the pages that cover all topics and tenants.
func (l layout) SeesAll() bool { return l.MayView(nil) }

// subject returns a query with the topic and the tenant that the page is about.
func (l layout) subject() url.Values {
	switch data := l.Data.(type) {
	case message:
		return data.Scope()
	case operation:
		return data.Filter
	}
	if len(l.request.PostForm) > 0 {
		return l.request.PostForm
	}
	return l.request.URL.Query()
}

// Confined is like URL, but adds the page's tenant or topic, or both, if the user needs them to
// open the link.
func (l layout) Confined(path string, pairs ...string) string {
	wanted, subject := queryOfPairs(pairs), l.subject()
	for _, names := range [][]string{nil, {"tenant"}, {"topic"}, {"tenant", "topic"}} {
		q := only(subject, names...)
		maps.Copy(q, wanted)
		if l.MayView(q) {
			return l.With(path, q)
		}
	}
	return l.With(path, wanted)
}

// Home returns the relative URL of the overview or, for a confined user, of their messages.
func (l layout) Home() string {
	if l.SeesAll() || !l.MayView(l.subject()) {
		return l.Root
	}
	return l.Confined("messages")
}

// OfKey returns the relative URL of the messages in every status that have a record's ordering key.
func (l layout) OfKey(r outbox.Record) string {
	return l.URL("messages",
		"topic", r.Topic, "tenant", r.TenantID, "ordering_key", text(r.OrderingKey))
}
