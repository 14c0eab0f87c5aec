package health

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
)

// removed says since when sent records were found, if that is well after the start of the period.
// Retention deletes expired messages together with the sent ones, so the time before proves
// nothing. Of several databases, it names the one whose records begin last.
func removed(all []Evidence) []string {
	var since time.Time
	var where string
	for _, e := range all {
		first := e.firstSent()
		allowed := min(time.Hour, e.Summed.To.Sub(e.Summed.From)/4)
		if first.Sub(e.Summed.From) > allowed && first.After(since) {
			since, where = first, e.Database
		}
	}
	if since.IsZero() {
		return nil
	}
	if where != "" {
		where = " in " + where
	}
	return []string{fmt.Sprintf("Sent messages were found%s only since %s; "+
		"retention may have removed older records.", where, since.Format(time.RFC3339))}
}

// firstSent returns when the first of the summed messages was sent, or zero if none was.
func (e Evidence) firstSent() (first time.Time) {
	for _, o := range slices.Concat(e.Stats.ByTopic, e.Stats.Earlier.ByTopic) {
		if !o.FirstSent.IsZero() && (first.IsZero() || o.FirstSent.Before(first)) {
			first = o.FirstSent
		}
	}
	return first
}

// ignored names the parts of a filter that a summary does not apply.
func ignored(f outbox.Filter) []string {
	rest := f
	rest.Topic, rest.TenantID, rest.Type, rest.All, rest.Limit = "", "", "", false, 0
	rest.EndedFrom, rest.EndedTo = time.Time{}, time.Time{}
	switch {
	case !reflect.ValueOf(rest).IsZero():
		return []string{
			"This verdict uses only the topic, the tenant and the period of the filter.",
		}
	case f.Type != "":
		return []string{"This verdict is about the messages of all types."}
	}
	return nil
}
