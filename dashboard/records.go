package dashboard

import (
	"net/url"
	"slices"

	"github.com/gorm-outbox/outbox"
)

// table is a list of records with the actions on them.
type table struct {
	Records []outbox.Record
	Query   url.Values // the filter of the page, which the actions keep
	Found   bool       // without ticks, the actions are for these records
	Page    layout
}

// Table returns the list of a page of messages.
func (l layout) Table() table {
	if m, ok := l.Data.(messages); ok {
		return table{m.Records, m.Query, false, l}
	}
	s := l.Data.(searched)
	return table{s.Records, s.Query, true, l}
}

// button is the button of an action on the records of a list.
type button struct {
	Path, Text  string
	RecipientOf int64 // the action is for all messages to the recipient of this record; or zero
}

// Buttons returns the actions that the user may perform on the records of the list.
func (t table) Buttons() (buttons []button) {
	verbs := []Verb{Redrive, Cancel, Purge}
	if t.Found {
		verbs = []Verb{Redrive, sendAgain, Cancel, redact, Purge}
	} else if slices.Equal(t.Query["status"], []string{string(outbox.StatusSent)}) {
		verbs = []Verb{sendAgain, Purge}
	} else if t.Query.Has("report") && !t.Query.Has("status") {
		verbs = []Verb{sendAgain, Redrive, Cancel, Purge}
	}
	for _, verb := range verbs {
		if t.allows(verb) && t.Page.May(verb, t.Query.Get("topic"), t.Query.Get("tenant")) {
			b := button{Path: string(verb), Text: textOf(verb, t.Query).Name}
			if s, ok := t.Page.Data.(searched); ok && verb == redact {
				b.RecipientOf = s.byRecipient
			}
			buttons = append(buttons, b)
		}
	}
	return buttons
}

// allows reports whether an action can affect messages with the statuses of the filter.
func (t table) allows(verb Verb) bool {
	statuses := t.Query["status"]
	has := func(test func(outbox.Status) bool) bool {
		return len(statuses) == 0 || slices.ContainsFunc(
			statuses, func(s string) bool { return test(outbox.Status(s)) },
		)
	}
	switch verb {
	case Redrive:
		return has(func(s outbox.Status) bool { return s == outbox.StatusPending || s.Dead() })
	case Cancel:
		return has(func(s outbox.Status) bool { return s == outbox.StatusPending })
	case Purge:
		return has(outbox.Status.Terminal)
	}
	return true
}
