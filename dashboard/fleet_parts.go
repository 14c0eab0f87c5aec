package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
)

// part is the answer of one database of a Fleet.
type part struct {
	Database string `json:"database"`
	Result   any    `json:"result"` // the JSON of its own dashboard; null after an error
	Error    string `json:"error"`  // empty if the database has answered

	view view
	site *site
}

type parts []part

// question is what a Fleet asks each database.
type question func(h *Handler, r *http.Request) (view, error)

// askAll asks all databases concurrently, so that one that hangs does not use up the others' time.
func askAll(databases []*Handler, r *http.Request, q question) parts {
	all := make(parts, len(databases))
	var asking sync.WaitGroup
	for i, h := range databases {
		asking.Go(func() { all[i] = q.ask(h, r.Clone(r.Context())) })
	}
	asking.Wait()
	return all
}

func (q question) ask(h *Handler, r *http.Request) (p part) {
	p = part{Database: h.database, site: &h.site}
	var err error
	defer func() {
		if value := recover(); value != nil { // net/http recovers only in its own goroutines
			err = fmt.Errorf("panic with a %T", value)
		}
		if err != nil {
			answer := h.answerTo(r, err)
			p.view, p.Error = view{Status: answer.status}, answer.text
		}
		p.Result = p.view.Data
	}()
	if !wantsJSON(r) {
		r = r.WithContext(context.WithValue(r.Context(), forPerson{}, true))
	}
	r.Header.Set("Accept", "application/json") // so that q returns errors instead of pages
	p.view, err = q(h, r)
	return p
}

// answered returns the parts without an error.
func (all parts) answered() parts {
	return slices.DeleteFunc(slices.Clone(all), func(p part) bool { return p.Error != "" })
}

// err returns the first database's error if all of them have failed, as they do for an invalid
// filter.
func (all parts) err() error {
	if len(all.answered()) > 0 {
		return nil
	}
	return refusal{all[0].view.Status, all[0].Error}
}

// faulty reports whether any database has failed, as opposed to refusing the request.
func (all parts) faulty() bool {
	return slices.ContainsFunc(all, func(p part) bool {
		return p.view.Status >= http.StatusInternalServerError
	})
}

// conflict returns the error of a database that has refused a change because of its state, or nil.
func (all parts) conflict() error {
	for _, p := range all {
		if p.Error != "" && p.view.Status == http.StatusConflict {
			return refusal{p.view.Status, p.Database + ": " + p.Error}
		}
	}
	return nil
}

func (all parts) json() any { return map[string]parts{"databases": all} }

// Of returns the layout for one part of a page. Its links lead to the pages of that database.
func (l layout) Of(p part) layout {
	l.view, l.site = p.view, p.site
	l.Root += databasePath(p.Database) + "/"
	return l
}

// Databases returns the layouts of the databases that have answered.
func (l layout) Databases() (pages []layout) {
	for _, p := range l.Parts.answered() {
		pages = append(pages, l.Of(p))
	}
	return pages
}
