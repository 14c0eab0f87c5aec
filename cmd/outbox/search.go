package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var searchCommand = command{
	name:  "search",
	takes: "TEXT",
	does:  "find messages by an order number, a key, an ID or a recipient",
	body: `
Finds the records whose record ID, message ID or provider ID is TEXT, or that have it as a word
in their idempotency key or ordering key: 48213 is in "order:48213:paid", but not in "148213".
Case does not matter in a word, and there are no wildcards. Put -- before a TEXT that begins
with a hyphen. MATCHED says where TEXT was found. A record that matches only by its id may have
nothing to do with an order of that number.

It searches the newest records first, stops after half a second, and prints how to continue.
To go straight to older records, set --enqueued-to. It prints no private data; pass an ID to
"outbox list --reveal" for that.

JSON: {records, matches, total, total_capped, next, since}. matches lists the matched columns by
record ID, and total counts the matches from this page on. The search is complete only if next
is 0; otherwise pass it to --after.`,
	example: "outbox search 48213\noutbox search 48213 --payloads --topic email --tenant acme",
	setup: func(c *call) func(ctx context.Context) error {
		o := outbox.SearchOptions{Words: true, Count: true}
		f := &o.Filter
		c.text(&f.Topic, "topic", "only this `TOPIC`")
		c.text(&f.TenantID, "tenant", "only this `TENANT`")
		c.time(&f.EnqueuedFrom, "enqueued-from", "enqueued at this `TIME` (RFC 3339) or later")
		c.time(&f.EnqueuedTo, "enqueued-to", "enqueued before this `TIME`")
		c.flags.BoolVar(&o.Payloads, "payloads", false, "also find TEXT as a word in payloads")
		c.flags.BoolVar(&o.Recipients, "recipients", false,
			"also match recipients, and the provider IDs that contain them")
		c.number(
			&f.Limit, "limit",
			fmt.Sprintf("`N` records a page, 1 to %d; default: %d", maxPage, defaultPage), maxPage,
		)
		after := 0
		c.number(&after, "after", "continue a search: the `ID` that it has printed", math.MaxInt)
		return func(ctx context.Context) error {
			if len(c.args) != 1 || strings.TrimSpace(c.args[0]) == "" {
				return usageError("pass one TEXT to search for; put quotes around several words")
			}
			o.Text, o.After.ID = c.args[0], int64(after)
			return c.database(ctx, func(db *gorm.DB) error { return c.searchText(db, o) })
		}
	},
}

// searchResult is what "outbox search" prints as JSON.
type searchResult struct {
	Records     []outbox.Record    `json:"records"`
	Matches     map[int64][]string `json:"matches"`
	Total       int64              `json:"total"`
	TotalCapped bool               `json:"total_capped"`
	Next        int64              `json:"next"`
	Since       *time.Time         `json:"since"` // null unless the search ran out of time
}

func (c *call) searchText(db *gorm.DB, o outbox.SearchOptions) error {
	found, err := c.plugin.Search(db, o)
	if err != nil {
		return err
	}
	result := searchResult{
		Records: []outbox.Record{}, Matches: found.Matches, Next: found.Next.ID,
		Total: found.Total, TotalCapped: found.TotalCapped,
	}
	for _, r := range found.Records {
		result.Records = append(result.Records, inUTC(r).Masked())
	}
	if !found.Since.IsZero() {
		result.Since = &found.Since
	}
	if err := c.print(result, result.table); err != nil {
		return err
	}
	switch {
	case result.Since != nil:
		c.note("these are the messages enqueued since %s: use --after %d to search older ones",
			stamp(result.Since), result.Next)
	case result.Next != 0:
		c.note("%s records match: use --after %d for the next page",
			count(result.Total, result.TotalCapped), result.Next)
	}
	if len(found.Records) == 0 && !o.Payloads && !o.Recipients {
		c.note("to search private data too, add --payloads or --recipients")
	}
	return nil
}

func (s searchResult) table(w io.Writer) {
	row(w, "ID", "MATCHED", "KEY", "TENANT", "TOPIC", "TYPE", "STATUS", "ENQUEUED", "ENDED",
		"LAST ERROR")
	for _, r := range s.Records {
		var key string
		if k := cmp.Or(r.IdempotencyKey, r.OrderingKey); k != nil {
			key = *k
		}
		row(w, r.ID, strings.Join(s.Matches[r.ID], ","), key, r.TenantID, r.Topic, r.Type,
			status(r), stamp(&r.CreatedAt), stamp(cmp.Or(r.SentAt, r.DeadAt)), errorOrReport(r))
	}
}
