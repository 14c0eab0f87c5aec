package dashboard

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// change returns the handler of a form that changes something. do makes the change. It returns the
// page to which a browser is redirected, relative to the overview, and the data for a JSON
// response.
func (s *site) change(verb Verb, do changeFunc) http.HandlerFunc {
	return s.changeOn(nil, verb, do)
}

type changeFunc = func(r *http.Request) (next string, data any, err error)

// changeOn is like change, but shows a refused form again on its page, unless that is nil.
func (s *site) changeOn(
	page func(r *http.Request) (view, error), verb Verb, do changeFunc,
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.readForm(r, verb); err != nil {
			s.fail(w, r, err)
			return
		}
		next, data, err := do(r)
		if err != nil {
			s.refuseForm(w, r, err, page)
			return
		}
		goTo(w, r, s.landing(r, next, r.PostForm), data)
	}
}

// readForm parses the form of a request. It returns an error if the user may not send it.
func (s *site) readForm(r *http.Request, verb Verb) error {
	if err := r.ParseForm(); err != nil {
		return refusal{http.StatusBadRequest, "The form is malformed or too long."}
	}
	return s.authorize(r, on(verb, r.PostForm))
}

// refuseForm responds to a form with an error. If the user can do something about it, it shows the
// form's page again with the error. again reads that page from a query with the submitted fields.
func (s *site) refuseForm(
	w http.ResponseWriter, r *http.Request, err error, again func(r *http.Request) (view, error),
) {
	answer := s.answerTo(r, err)
	correctable := answer.status == http.StatusBadRequest || answer.status == http.StatusConflict
	correctable = correctable && checkValues(filterQuery(r.PostForm)) == nil
	if again != nil && correctable && !wantsJSON(r) {
		r := r.Clone(r.Context())
		r.URL.RawQuery = r.PostForm.Encode()
		if v, err := again(r); err == nil {
			v.Problem, v.Live = answer.text, false
			s.show(w, r, answer.status, v)
			return
		}
	}
	s.fail(w, r, answer)
}

// Entered returns what the user has entered in a field of a form that was refused.
func (l layout) Entered(name string) string { return l.request.PostForm.Get(name) }

// typedPaths are the pages in whose forms a user types or pastes a filter.
var typedPaths = []string{"messages", "failures", "topic", "search", "pause", "rate"}

// trimTyped removes the spaces around the values of a filter that a user has typed. A stored name
// can have such spaces too, so the links and forms that carry one also have the parameter "exact".
func trimTyped(r *http.Request) (*http.Request, error) {
	if wantsJSON(r) || !slices.Contains(typedPaths, strings.TrimPrefix(r.URL.Path, "/")) {
		return r, nil
	}
	r = r.Clone(r.Context())
	q := r.URL.Query()
	if r.Method == http.MethodPost {
		if err := r.ParseForm(); err != nil {
			return r, refusal{http.StatusBadRequest, "The form is malformed or too long."}
		}
		q = r.PostForm
	}
	if !isPadded(q) || q.Has("exact") {
		return r, nil
	}
	for _, name := range allFilterNames {
		for i, value := range q[name] {
			q[name][i] = strings.TrimSpace(value)
		}
	}
	if r.Method != http.MethodPost {
		r.URL.RawQuery = q.Encode()
	}
	return r, nil
}

// isPadded reports whether a value of a filter begins or ends with a space.
func isPadded(q url.Values) bool {
	padded := func(value string) bool { return value != strings.TrimSpace(value) }
	return slices.ContainsFunc(allFilterNames, func(name string) bool {
		return slices.ContainsFunc(q[name], padded)
	})
}

// exactly returns q with the parameter "exact" if trimTyped would change it.
func exactly(q url.Values) url.Values {
	if isPadded(q) {
		q = maps.Clone(q)
		q.Set("exact", "1")
	}
	return q
}

// Exact reports whether the page's forms need the parameter "exact".
func (l layout) Exact() bool { return isPadded(l.subject()) }
