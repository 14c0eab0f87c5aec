package dashboard

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
)

// These are the passes of a search, as they appear in the form field "pass".
const (
	passFirst    = ""
	passPayloads = "payloads" // follows a first pass that has skipped the payloads
	passEnded    = "ended"
)

// searchPosition is the progress of an interactive search. It is kept in the page's form together
// with the hits, because the next request may reach another replica.
type searchPosition struct {
	pass  string
	after int64 // the pass continues below this ID; zero at the beginning of the search
	// reached is the enqueue time back to which the pass has searched, or zero if that is unknown.
	// Once the search has ended, it is the enqueue time of the oldest record, if the user may know.
	reached time.Time
}

// searchFieldNames are the form fields that a Fleet repeats for each database.
var searchFieldNames = []string{"after", "pass", "hits"}

// isContinued reports whether a request adds to the hits of an earlier one.
func isContinued(r *http.Request) bool { return r.PostForm.Get("long") != "" && isForPerson(r) }

// isForPerson reports whether the result is shown on an HTML page, either directly or by a Fleet.
func isForPerson(r *http.Request) bool { return wantsMore(r, nil, "") }

// cursor returns the value of the field "after".
func (p searchPosition) cursor() string {
	return cursor(outbox.Record{ID: p.after, DueAt: p.reached})
}

// fields returns the form fields that continue the search from this position.
func (p searchPosition) fields() url.Values {
	fields := url.Values{"after": {p.cursor()}}
	if p.pass != passFirst {
		fields.Set("pass", p.pass)
	}
	return fields
}

// parseSearchFields returns the position and the hits of a form.
func parseSearchFields(form url.Values) (p searchPosition, hits []int64, err error) {
	after, err := parseCursor(form.Get("after"))
	if err != nil {
		return p, nil, err
	}
	p = searchPosition{pass: form.Get("pass"), after: after.ID, reached: after.DueAt}
	ids := strings.Fields(form.Get("hits"))
	later := p.after != 0 && (p.pass == passPayloads || p.pass == passEnded)
	valid := len(ids) <= pageSize && (p.pass == passFirst || later)
	for _, text := range ids {
		id, err := strconv.ParseInt(text, 10, 64)
		valid = valid && err == nil && id > 0
		hits = append(hits, id)
	}
	if !valid {
		return p, nil, refusal{
			http.StatusBadRequest, "This search cannot be continued. Please search again.",
		}
	}
	return p, hits, nil
}

// fields returns the form fields from which the next request restores the page. A search's first
// result can have more hits than a form accepts. The position is then left empty, so that the next
// request repeats that search.
func (s searched) fields() url.Values {
	if len(s.Records) > pageSize {
		return url.Values{"after": {""}}
	}
	ids := make([]string, len(s.Records))
	for i, r := range s.Records {
		ids[i] = strconv.FormatInt(r.ID, 10)
	}
	fields := s.position.fields()
	fields.Set("hits", strings.Join(ids, " "))
	return fields
}

// asking adds the search term and its filter to fields, and returns them.
func (s searched) asking(fields url.Values) url.Values {
	for name, values := range exactly(s.Within) {
		fields[name] = values
	}
	fields.Set("text", s.Text)
	return fields
}

// NextPage returns the fields of the form that leads from a full page to the next, or nil.
func (s searched) NextPage() url.Values {
	if s.Next == "" || s.Partial {
		return nil
	}
	return s.asking(s.position.fields())
}

// searchContinuation is the form that adds further matches to a page.
type searchContinuation struct {
	Fields  url.Values
	Auto    bool // live.js submits it
	Percent int  // how much of the search is done, or -1 if that is unknown
}

// Continuation returns the form that continues the page's search, or nil if the page is complete.
func (l layout) Continuation() *searchContinuation {
	s := l.Data.(searched)
	c := &searchContinuation{Fields: s.fields(), Auto: s.Partial && s.Interruption == ""}
	if l.Parts != nil {
		c = l.Parts.continuation(l.request)
	} else if !s.Partial {
		c = nil
	}
	if c == nil {
		return nil
	}
	if c.Percent = s.percent; l.Parts != nil {
		c.Percent = l.Parts.progress()
	}
	s.asking(c.Fields).Set("long", "1")
	if !s.First {
		c.Fields.Set("more", "1")
	}
	return c
}

// Continued reports whether the page adds to the hits of an earlier request.
func (l layout) Continued() bool { return isContinued(l.request) }

// InPayloadPass reports whether everything but the payloads has been searched to the end.
func (s searched) InPayloadPass() bool { return s.position.pass == passPayloads }

// Ended reports whether the search has reached its end.
func (s searched) Ended() bool { return s.position.pass == passEnded }

// Oldest returns when the oldest stored record was enqueued, if the search has ended. It is zero if
// there are no records, or if the user may not see all of them.
func (s searched) Oldest() time.Time { return s.position.reached }

// Period returns a filter with the times to which the search is narrowed.
func (s searched) Period() outbox.Filter {
	f, _ := parseFilter(s.Within) // the search has already validated it
	return f
}
