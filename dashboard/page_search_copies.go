package dashboard

import (
	"net/http"
	"slices"

	"github.com/gorm-outbox/outbox"
)

// A copy of SendAgain has no idempotency key, and after a correction another recipient. A search
// that finds the original therefore misses the record that says whether the message has arrived.

// copiesOf returns the copies of the records, and their copies in turn, unless they are among the
// records. A copy has the topic and the tenant of its original, so the user may see it.
func (h *Handler) copiesOf(r *http.Request, records []outbox.Record) ([]outbox.Record, error) {
	db, all := h.db.WithContext(r.Context()), slices.Clip(records)
	for latest := records; ; {
		var f outbox.Filter
		for _, m := range latest {
			if m.CopyID != nil && indexOf(all, *m.CopyID) < 0 {
				f.IDs = append(f.IDs, *m.CopyID)
			}
		}
		if f.Limit = len(f.IDs); f.Limit == 0 {
			return all[len(records):], nil
		}
		found, err := h.options.Plugin.List(db, outbox.ListOptions{Filter: f})
		if err != nil {
			return nil, err
		}
		latest = newMessages(outbox.SearchResult{Records: found}).Records
		all = append(all, latest...)
	}
}

// withCopies returns the records with each of the copies above its original, as newer records are.
func withCopies(records, copies []outbox.Record) (all []outbox.Record) {
	for _, m := range records {
		if m.CopyID != nil {
			if i := indexOf(copies, *m.CopyID); i >= 0 {
				all = append(all, withCopies(copies[i:i+1], copies)...)
			}
		}
		all = append(all, m)
	}
	return all
}

// indexOf returns the index of the record with this ID, or -1.
func indexOf(records []outbox.Record, id int64) int {
	return slices.IndexFunc(records, func(m outbox.Record) bool { return m.ID == id })
}
