package dashboard

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox"
)

// After a correction, a message or its copy is somebody else's. A cancellation, an erasure or a
// purge is therefore refused if a message that it names has been corrected or copied since the
// previous page. Each page passes on what it knew of its messages in the parameter "seen", which is
// a list of marks or the word "none":
//
//	17.v1c291ca3_18.copied
//
// Record 17 was in the version whose message ID has this checksum, and record 18 had been copied.
// A delivery changes no mark. Other records have none, and nothing needs escaping, so that a URL
// with maxLinked IDs stays within the 8 KB that proxies allow.

var errCorrected = refusal{http.StatusConflict, "Nothing was changed, because a message has a " +
	"new copy or has been corrected in the meantime. Search again."}

// marksOf returns the marks of records. Every revision sets Replaces and a new message ID.
func marksOf(records ...outbox.Record) (marks []string) {
	for _, m := range records {
		if m.Replaces != nil {
			version := crc32.ChecksumIEEE([]byte(m.MessageID))
			marks = append(marks, fmt.Sprintf("%d.v%08x", m.ID, version))
		}
		if m.CopyID != nil {
			marks = append(marks, fmt.Sprintf("%d.copied", m.ID))
		}
	}
	return marks
}

// seenOf returns the value of "seen" for a page that knows of these records.
func seenOf(records ...outbox.Record) string {
	return cmp.Or(strings.Join(marksOf(records...), "_"), "none")
}

// checkSeen refuses records that have a mark which the previous page did not know. A script need
// not send "seen".
func checkSeen(q url.Values, records []outbox.Record) error {
	seen := strings.Split(q.Get("seen"), "_")
	isNew := func(mark string) bool { return !slices.Contains(seen, mark) }
	if q.Has("seen") && slices.ContainsFunc(marksOf(records...), isNew) {
		return errCorrected
	}
	return nil
}

// keepSeen copies "seen" to the query of a link that leads back to a confirmation.
func keepSeen(to, from url.Values) url.Values {
	if from.Has("seen") {
		to.Set("seen", from.Get("seen"))
	}
	return to
}

// namedIDs returns the IDs of the messages that the rule is about: the selected ones, or the one
// from which an erasure reads its recipient. It returns nil if the rule does not apply.
func namedIDs(verb Verb, q url.Values, f outbox.Filter) []int64 {
	if verb.queues() {
		return nil
	}
	if id, _ := recipientRecord(q); id > 0 {
		return append(slices.Clip(f.IDs), id)
	}
	return f.IDs
}

// readLinked returns the originals and the copies that a redaction of named messages reaches too.
// Its confirmation is the first page to know of them. If there are many, it takes the newest.
func (h *Handler) readLinked(
	r *http.Request, b bulk, q url.Values, linked []int64,
) ([]outbox.Record, error) {
	if b.verb != redact || namedIDs(b.verb, q, b.filter) == nil {
		return nil, nil
	}
	return h.readByID(r, q, linked[max(0, len(linked)-maxValues):])
}

// checkSubmitted applies the rule to a submitted confirmation.
func (h *Handler) checkSubmitted(r *http.Request, b bulk, linkedIDs []int64) error {
	form := r.PostForm
	if !form.Has("seen") {
		return nil
	}
	named, err := h.readByID(r, form, namedIDs(b.verb, form, b.filter))
	if err != nil {
		return err
	}
	linked, err := h.readLinked(r, b, form, linkedIDs)
	return cmp.Or(err, checkSeen(form, append(named, linked...)))
}

// Seen returns the value of "seen" for the actions on a message.
func (m message) Seen() string { return seenOf(m.Record) }

// Seen returns the value of "seen" for the actions on a list.
func (t table) Seen() string {
	if t.Query.Has("id") { // the actions also take those that are on other pages
		return seenOf(t.Named...)
	}
	return seenOf(t.Records...)
}
