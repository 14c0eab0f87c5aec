package email

import (
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"strings"
)

// warnOfObjects logs a warning the first time that a template of the set prints a whole object, as
// in "Hello map[String:Ana Valid:true]". The email is sent all the same.
func (s *templateSet) warnOfObjects(d templateData, t executor, output string) {
	// The bracket is percent-encoded in a link.
	suspect := followsMap(output, "[") || followsMap(output, "%5")
	if !suspect || s.printedObject.Load() {
		return
	}
	// The template's or a user's text may look the same, so a trial with tagged objects decides.
	var trial strings.Builder
	_ = t.Execute(&trial, tagObjects(d.value)) // what it wrote before an error counts too
	if strings.Contains(trial.String(), objectTag) && !s.printedObject.Swap(true) {
		slog.Warn("outbox: email template prints a whole object as map[...]; print one of its "+
			"fields, such as .name.String for an sql.NullString", "file", t.Name())
	}
}

// followsMap reports whether output contains "map" and then bracket. Every email pays for this
// search, so it looks for the bracket, which is much rarer than the letter m.
func followsMap(output, bracket string) bool {
	for {
		before, after, found := strings.Cut(output, bracket)
		if !found || strings.HasSuffix(before, "map") {
			return found
		}
		output = after
	}
}

var objectTag = rand.Text()

// taggedObject is an object of a payload that prints as objectTag.
type taggedObject map[string]any

func (taggedObject) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, objectTag) }

// tagObjects returns a copy of decoded JSON in which each object is a taggedObject.
func tagObjects(value any) any {
	switch v := value.(type) {
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = tagObjects(v[i])
		}
		return list
	case map[string]any:
		object := make(taggedObject, len(v))
		for name := range v {
			object[name] = tagObjects(v[name])
		}
		return object
	}
	return value
}
