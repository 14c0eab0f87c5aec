package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gorm-outbox/outbox"
)

// searched is the page with the result of a search by what somebody knows about a message.
type searched struct {
	messages

	Text string `json:"-"` // it can be a recipient, so no address contains it
	Done bool   `json:"-"` // there was a search

	byRecipient int64 // a record whose recipient is the text, or zero
}

// searchForm is the page of a search that has not begun.
func (s *site) searchForm(r *http.Request) (view, error) {
	return searchView(searched{messages: messages{Query: scope(r.URL.Query())}}), nil
}

func searchView(data searched) view {
	return view{Template: "search", Title: "Search", Section: "messages", Data: data}
}

// scope returns the parameters of a query that can limit what a user may see.
func scope(q url.Values) url.Values {
	limited := url.Values{}
	for _, name := range []string{"topic", "tenant"} {
		if value := filterQuery(q).Get(name); value != "" {
			limited.Set(name, value)
		}
	}
	return limited
}

// searchPage searches by the id, a key or the recipient of a message. It is a POST, because a
// recipient must not become part of an address, which browsers and proxies keep.
func (h *Handler) searchPage(r *http.Request) (view, error) {
	if err := h.readForm(r, View); err != nil {
		return view{}, err
	}
	data := searched{Text: strings.TrimSpace(r.PostForm.Get("text")), Done: true}
	page := searchView(data)
	found, err := h.findText(r, data.Text, on(View, r.PostForm))
	if err == nil {
		data.byRecipient, err = h.withRecipient(r, found.Records, data.Text)
	}
	if err != nil {
		if page.Status, found.Problem, err = h.problem(r, err); err != nil {
			return view{}, err
		}
	}
	data.messages = found
	data.Query = scope(r.PostForm)
	page.Data = data
	return page, nil
}

// findText returns the records with a text. It looks at the recipients only if the user may see
// those of the topic and the tenant, and logs that.
func (h *Handler) findText(r *http.Request, text string, a Action) (messages, error) {
	after, err := parseCursor(r.PostForm.Get("after"))
	if err != nil {
		return messages{}, err
	}
	if text == "" {
		return messages{}, refusal{http.StatusBadRequest, "Enter something to search for."}
	}
	recipients := h.mayReveal(r, outbox.Record{Topic: a.Topic, TenantID: a.TenantID})
	if recipients {
		h.audit(r, a, "searched", "recipients")
	}
	found, err := h.options.Plugin.Search(h.db.WithContext(r.Context()), outbox.SearchOptions{
		Text: text, Recipients: recipients, After: after,
		Filter: outbox.Filter{Topic: a.Topic, TenantID: a.TenantID, Limit: pageSize},
	})
	page := newMessages(found)
	page.First = after.ID == 0
	page.Records = slices.DeleteFunc(page.Records, func(record outbox.Record) bool {
		return !named(record, text) && !h.mayReveal(r, record)
	})
	return page, err
}

// withRecipient returns the id of a found record whose recipient is the text, or zero.
func (h *Handler) withRecipient(
	r *http.Request, found []outbox.Record, text string,
) (int64, error) {
	var keyed []int64 // a key can also be the recipient
	for _, record := range found {
		if !named(record, text) {
			return record.ID, nil
		}
		if h.mayReveal(r, record) {
			keyed = append(keyed, record.ID)
		}
	}
	if len(keyed) == 0 {
		return 0, nil
	}
	same, err := h.options.Plugin.List(h.db.WithContext(r.Context()), outbox.ListOptions{
		Filter: outbox.Filter{IDs: keyed, Recipient: text, Limit: 1},
	})
	if len(same) == 0 {
		return 0, err
	}
	return same[0].ID, err
}

// named reports whether a text is an id or a key of a record, in any spelling that Search accepts.
func named(r outbox.Record, text string) bool {
	id, _ := strconv.ParseInt(text, 10, 64)
	hyphens := strings.NewReplacer("-", "")
	matches := func(key *string) bool { // a routed copy has the key, "#" and a hash
		return key != nil && (*key == text || strings.HasPrefix(*key, text+"#"))
	}
	return id == r.ID || strings.EqualFold(hyphens.Replace(text), hyphens.Replace(r.MessageID)) ||
		matches(r.IdempotencyKey) || matches(r.OrderingKey)
}

// mayReveal reports whether the user may see the private data of a record.
func (s *site) mayReveal(r *http.Request, record outbox.Record) bool {
	return s.options.Reveal != nil && s.options.Reveal(r, record)
}

// SearchesRecipients reports whether the search field of the page also finds recipients.
func (l layout) SearchesRecipients() bool {
	q := scope(l.request.URL.Query())
	if l.request.Method == http.MethodPost {
		q = scope(l.request.PostForm)
	}
	return l.site.mayReveal(
		l.request, outbox.Record{Topic: q.Get("topic"), TenantID: q.Get("tenant")},
	)
}
