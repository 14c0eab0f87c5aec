package dashboard

import (
	"net/http"
	"net/url"
	"slices"
)

func (f *Fleet) searchPage(r *http.Request) (view, error) {
	if err := f.readForm(r, View); err != nil {
		return view{}, err
	}
	return f.join((*Handler).searchAsPart, sideBySide)(r)
}

// searchAsPart is searchPage for one database of a Fleet. The Fleet's form holds a separate
// position and list of hits for each database.
func (h *Handler) searchAsPart(r *http.Request) (view, error) {
	if !isContinued(r) {
		return h.searchPage(r)
	}
	if !r.PostForm.Has("after:" + h.database) { // waiting for it again would slow the others down
		return view{}, refusal{
			http.StatusServiceUnavailable, "It did not answer when the search began.",
		}
	}
	for _, name := range searchFieldNames {
		r.PostForm.Set(name, r.PostForm.Get(name+":"+h.database))
	}
	return h.searchPage(r)
}

// continuation returns one form that continues the search in all databases, or nil if none has more
// to add. A database that failed during this request keeps its previous position, and is asked
// again.
func (all parts) continuation(r *http.Request) *searchContinuation {
	c, unfinished := &searchContinuation{Fields: url.Values{}}, false
	for _, p := range all {
		s, answered := p.Result.(searched)
		if answered {
			for name, values := range s.fields() {
				c.Fields[name+":"+p.Database] = values
			}
			unfinished = unfinished || s.Partial
			c.Auto = c.Auto || s.Partial && s.Interruption == ""
		} else if r.PostForm.Has("after:" + p.Database) {
			for _, name := range searchFieldNames {
				c.Fields.Set(name+":"+p.Database, r.PostForm.Get(name+":"+p.Database))
			}
			unfinished = true
		}
	}
	if !unfinished {
		return nil
	}
	return c
}

// EndedAnywhere reports whether the search of a Fleet has reached its end in some database.
func (l layout) EndedAnywhere() bool {
	return slices.ContainsFunc(l.Parts.answered(), func(p part) bool {
		return p.Result.(searched).Ended()
	})
}
