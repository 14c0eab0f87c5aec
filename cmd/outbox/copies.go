package main

import (
	"regexp"
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// copiesOf returns the IDs of the records that f does not select by their ID or message ID, but
// that share the content of a selected one. The library only counts these copies, and cannot find
// them once the selected records are purged.
func (c *call) copiesOf(db *gorm.DB, f outbox.Filter) (copies []int64, err error) {
	if f.IDs == nil && f.MessageID == "" {
		return nil, nil
	}
	queue, err := c.listAll(db, f)
	if err != nil {
		return nil, err
	}
	all, err := c.plugin.Remaining(db, f)
	if err != nil {
		return nil, err
	}
	missing := int(all.Total()) - len(withContent(queue))
	seen := map[int64]bool{}
	for _, r := range queue {
		seen[r.ID] = true
	}
	for ; len(queue) > 0 && len(copies) < missing; queue = queue[1:] {
		linked, err := c.linkedTo(db, queue[0])
		if err != nil {
			return nil, err
		}
		linked = slices.DeleteFunc(linked, func(r outbox.Record) bool {
			known := seen[r.ID]
			seen[r.ID] = true
			return known
		})
		queue = append(queue, linked...)
		copies = append(copies, withContent(linked)...)
	}
	return copies, nil
}

// withOthers runs a deletion. It adds the copies that the deletion has spared, and names the
// deleted messages that had another recipient.
func (c *call) withOthers(db *gorm.DB, deletion func(db *gorm.DB) tally) tally {
	ctx, others := store.WatchOthers(db.Statement.Context)
	t := deletion(db.WithContext(ctx))
	if t.spared = others.Spared; t.err != nil {
		return t
	}
	if n := len(others.Erased); n > 0 {
		c.note("this includes messages to other addresses, linked by send-again: %d, such as %s; "+
			"any that are unsent are never sent", n, joinIDs(others.Erased[:min(n, defaultPage)]))
	}
	if t.dryRun && len(t.spared) > 0 {
		c.note("%s", whySpared(t.spared))
	}
	return t
}

// whySpared says what to do about the copies that an erasure by recipient leaves.
func whySpared(ids []int64) string {
	return "copies that are still to be sent to another address are spared, because somebody " +
		"else may be waiting for them, and a second run cannot find them; if they are for the " +
		"same person, redact them: --id " + joinIDs(ids)
}

// copySuffix is what a route appends to the idempotency key of a copy.
var copySuffix = regexp.MustCompile(`(?s)(.)#[0-9a-f]{16}$`)

// linkedTo returns the records that were resent from or as r, and those that a route made with it.
func (c *call) linkedTo(db *gorm.DB, r outbox.Record) (linked []outbox.Record, err error) {
	var ids []int64
	for _, id := range []*int64{r.CopyID, r.Replaces} {
		if id != nil && *id > 0 {
			ids = append(ids, *id)
		}
	}
	if ids != nil {
		linked, err = c.listAll(db, outbox.Filter{IDs: ids})
		// Replaces can also be another message that had the same key.
		linked = slices.DeleteFunc(linked, func(o outbox.Record) bool {
			return o.ID < r.ID && o.CopyID == nil
		})
	}
	if err != nil || r.IdempotencyKey == nil {
		return linked, err
	}
	routed, err := c.listAll(db, outbox.Filter{
		IdempotencyKey: copySuffix.ReplaceAllString(*r.IdempotencyKey, "$1"), TenantID: r.TenantID,
	})
	otherTenant := func(o outbox.Record) bool { return o.TenantID != r.TenantID }
	return append(linked, slices.DeleteFunc(routed, otherTenant)...), err
}

// listAll returns all pages of the records that match f.
func (c *call) listAll(db *gorm.DB, f outbox.Filter) (all []outbox.Record, err error) {
	f.Limit = maxPage
	for o := (outbox.ListOptions{Filter: f}); ; o.After = all[len(all)-1] {
		page, err := c.plugin.List(db, o)
		all = append(all, page...)
		if err != nil || len(page) < maxPage {
			return all, err
		}
	}
}

// withContent returns the IDs of the records that have not been redacted.
func withContent(records []outbox.Record) (ids []int64) {
	for _, r := range records {
		if r.RedactedAt == nil {
			ids = append(ids, r.ID)
		}
	}
	return ids
}
