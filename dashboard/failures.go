package dashboard

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// failures is the page of failing and of dead messages by cause.
type failures struct {
	Groups  []failureGroup `json:"groups"`  // dead messages
	Failing []failureGroup `json:"failing"` // messages that wait for a retry
	Query   url.Values     `json:"-"`       // the filter

	Problem string `json:"-"` // why there is no answer to it
}

// failureGroup is a cause with its share of the largest group.
type failureGroup struct {
	outbox.FailureGroup
	Share int64   `json:"-"` // percent
	In    []place `json:"-"` // only in a Fleet
}

func (h *Handler) failuresPage(r *http.Request) (view, error) {
	page := view{Template: "failures", Title: "Failures", Live: true}
	data := failures{Query: filterQuery(r.URL.Query())}
	f, err := parseFilter(r.URL.Query())
	if err == nil {
		err = data.read(h.db.WithContext(r.Context()), h.options.Plugin, f)
	}
	if err != nil {
		page.Live = false
		if page.Status, data.Problem, err = h.problem(r, err); err != nil {
			return view{}, err
		}
	}
	page.Data = data
	return page, nil
}

// read reads the groups that a filter selects. Messages that wait for a retry have neither ended
// nor a status that a filter for dead ones can have.
func (f *failures) read(db *gorm.DB, p outbox.Plugin, selected outbox.Filter) error {
	dead, err := p.Failures(db, selected)
	if err != nil {
		return err
	}
	f.Groups = withShares(dead)
	f.Failing = withShares(nil)
	ended := !selected.EndedFrom.IsZero() || !selected.EndedTo.IsZero() || selected.BlocksKey
	if selected.Statuses == nil && !ended {
		failing, err := p.Failing(db, selected)
		f.Failing = withShares(failing)
		return err
	}
	return nil
}

func withShares(groups []outbox.FailureGroup) []failureGroup {
	found := []failureGroup{}
	for _, g := range groups {
		found = append(found, failureGroup{
			FailureGroup: g, Share: max(1, 100*g.Count/groups[0].Count),
		})
	}
	return found
}

// Chips returns the parts of the filter.
func (f failures) Chips() []chip {
	found := chips(f.Query)
	for i, c := range found {
		found[i].Label = failedLabel(c.Label)
	}
	return found
}

// Times returns the fields for the time of the failure.
func (f failures) Times() []timeField {
	fields := timeFields(f.Query, "ended_from", "ended_to")
	for i, field := range fields {
		fields[i].Label = failedLabel(field.Label)
	}
	return fields
}

// failedLabel renames a parameter for the time of the end, which is a failure for all messages
// here.
func failedLabel(label string) string { return strings.Replace(label, "Finished", "Failed", 1) }

// Rest returns the parameters that the form of the page has no field for.
func (f failures) Rest() url.Values {
	q := maps.Clone(f.Query)
	for _, name := range []string{"topic", "ended_from", "ended_to"} {
		delete(q, name)
	}
	return q
}

// causes is a list of groups on the page.
type causes struct {
	Groups []failureGroup
	Dead   bool // their messages have ended
	Page   layout
}

// Lists returns the lists that are not empty: first what fails at the moment.
func (l layout) Lists() (lists []causes) {
	f := l.Data.(failures)
	if len(f.Failing) > 0 {
		lists = append(lists, causes{f.Failing, false, l})
	}
	if len(f.Groups) > 0 {
		lists = append(lists, causes{f.Groups, true, l})
	}
	return lists
}

// Total counts the messages of all groups.
func (c causes) Total() (n int64) {
	for _, g := range c.Groups {
		n += g.Count
	}
	return n
}

// Capped reports whether there are more messages than were counted.
func (c causes) Capped() bool {
	return slices.ContainsFunc(c.Groups, func(g failureGroup) bool { return g.Capped })
}

// Cause returns the category and the code of the group.
func (g failureGroup) Cause() string { return errorName(g.Category, g.Code) }

// Select returns the filter for the messages of a group. The rest of the page's filter applies too.
func (c causes) Select(g failureGroup) url.Values {
	q := maps.Clone(c.Page.Data.(failures).Query)
	for name, value := range map[string]string{
		"topic": g.Topic, "type": g.Type, "category": g.Category, "code": g.Code,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if g.Code == "" {
		q.Set("no_code", "1")
	}
	switch {
	case !c.Dead:
		q["status"] = []string{string(outbox.StatusPending)}
	case !q.Has("status"):
		q["status"] = []string{string(outbox.StatusRejected), string(outbox.StatusFailed)}
	}
	return q
}
