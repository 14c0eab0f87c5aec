package dashboard

import (
	"errors"
	"net/http"
	"slices"

	"github.com/gorm-outbox/outbox"
)

type pageFunc = func(r *http.Request) (view, error)

// orList returns a confirmation page that shows the list of messages instead if its filter is
// refused, because that page has the form with which to correct it.
func (s *site) orList(confirm, list pageFunc) pageFunc {
	return func(r *http.Request) (view, error) {
		page, err := confirm(r)
		var known refusal
		refused := errors.Is(err, outbox.ErrInvalid) ||
			errors.As(err, &known) && known.status == http.StatusBadRequest
		q := r.URL.Query()
		// A list would show more than the result of a search, which it cannot select.
		if !refused || wantsJSON(r) || slices.ContainsFunc(selectorNames, q.Has) ||
			s.authorize(r, on(View, q)) != nil {
			return page, err
		}
		page, unlisted := list(r)
		if unlisted != nil {
			return view{}, err
		}
		if page.Status != http.StatusBadRequest { // otherwise the list has the problem too
			page.Problem = s.answerTo(r, err).text
		}
		page.Status, page.Section, page.Live = http.StatusBadRequest, "messages", false
		return page, nil
	}
}

// RefusedList returns the relative URL of the list with the filter of a refused request, or without
// it if no list can have it.
func (l layout) RefusedList() string {
	if q := filterQuery(l.subject()); checkValues(q) == nil {
		return l.With("messages", q)
	}
	return l.Confined("messages")
}
