package dashboard

import (
	"net/http"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/address"
)

// relative is the original or the copy of a message that was sent again.
type relative struct {
	outbox.Record
	Corrected bool // the two records are known to have different recipients
	Respelled bool // they are known to have different spellings of one recipient
}

// revision is a correction that has changed the record itself.
type revision struct {
	Of string    // what was corrected, such as "recipient"
	At time.Time // zero if it is unknown
}

// describeCorrections adds the original, the copy and the revision of a message. The page can do
// without them, as it must if they have been purged or the database role may not read them.
func (h *Handler) describeCorrections(r *http.Request, m *message) {
	m.Copy, m.Original = h.relative(r, m.ID, m.CopyID), h.original(r, *m)
	m.Revision = h.revision(r, m.Record)
}

// original returns the message of which m is a copy, or nil.
func (h *Handler) original(r *http.Request, m message) *relative {
	// Replaces can also be another message that had the same key.
	if o := h.relative(r, m.ID, m.Replaced()); o != nil && o.CopyID != nil && *o.CopyID == m.ID {
		return o
	}
	return nil
}

// relative returns the record other, to which the record id links, or nil.
func (h *Handler) relative(r *http.Request, id int64, other *int64) *relative {
	if other == nil {
		return nil
	}
	both, _ := h.options.Plugin.List(h.db.WithContext(r.Context()), outbox.ListOptions{
		Filter: outbox.Filter{IDs: []int64{id, *other}},
		Reveal: h.options.Reveal != nil, // or else the role need not have access to recipients
	})
	if len(both) < 2 {
		return nil
	}
	a, b := both[indexOf(both, id)], both[indexOf(both, *other)]
	differ := a.RedactedAt == nil && b.RedactedAt == nil && a.Recipient != b.Recipient
	same := address.Same(a.Recipient, b.Recipient)
	return &relative{Record: masked(b), Corrected: differ && !same, Respelled: differ && same}
}

// revision returns the last revision of a record, or nil if none is known. The record shows only
// that there was one, and not even that if it replaces another. The operations log has the rest.
func (h *Handler) revision(r *http.Request, m outbox.Record) *revision {
	// If the record has a copy, a logged correction may have made that instead.
	if m.Replaces != nil && m.CopyID == nil {
		logged, _ := h.options.Plugin.Operations(h.db.WithContext(r.Context()), listedOperations)
		for _, o := range logged {
			switch {
			case !slices.Equal(o.Filter.IDs, []int64{m.ID}):
			case o.Action == string(Correct):
				return &revision{"recipient", o.Began}
			case o.Action == "revise": // the command notes what it has changed
				return &revision{o.Note, o.Began}
			}
		}
	}
	if m.Replaces != nil && *m.Replaces == m.ID {
		return &revision{Of: "recipient or payload"}
	}
	return nil
}
