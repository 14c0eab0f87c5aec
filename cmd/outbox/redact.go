package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var redactCommand = command{
	name: "redact",
	does: "delete the content of messages and keep their records",
	body: `
Use it for data deletion requests. It deletes the recipient, payload, headers, error text and
provider ID, including in copies, except that --recipient misses a copy for another address.
The record is kept as evidence, with its IDs, keys and times. To delete the records too, use
"outbox purge".

Pending, rejected and failed messages are cancelled, because there is nothing left to send.
Those with an idempotency key are marked suppressed instead, which keeps the key reserved.
Messages in flight are skipped and the exit code is 4; run the command again when they have
finished.

JSON: {redacted, dry_run, complete, remaining: {sending, pending, ended}}.`,
	example: "outbox redact --recipient ana@example.com --dry-run\noutbox redact --id 4711",
	setup: func(c *call) func(ctx context.Context) error {
		var o outbox.CancelOptions
		f := &o.Filter
		c.ids(&f.IDs, "id", "only these `ID`s, separated by commas; can be repeated")
		c.text(&f.Recipient, "recipient", "only this `ADDRESS`; ignores case and display name")
		c.text(&f.Topic, "topic", "only this `TOPIC`")
		c.text(&f.TenantID, "tenant", "only this `TENANT`")
		c.text(&f.OrderingKey, "ordering-key", "only this ordering `KEY`")
		c.time(&f.EndedTo, "ended-to", "finished before this `TIME` (RFC 3339)")
		c.flags.BoolVar(&o.DryRun, "dry-run", false, "count the messages and change nothing")
		return func(ctx context.Context) error { return c.redact(ctx, o) }
	},
}

func (c *call) redact(ctx context.Context, o outbox.CancelOptions) error {
	if !selects(o.Filter) {
		return usageError("no filter is set; select the messages")
	}
	return c.database(ctx, func(db *gorm.DB) error {
		n, err := c.change(db, outbox.Operation{Action: "redact", Filter: o.Filter}, o.DryRun,
			func(db *gorm.DB, progress func(done int64)) (int64, error) {
				o.Progress = progress
				return c.plugin.Redact(db, o)
			})
		result := tally{done: "redacted", of: "message", count: n, dryRun: o.DryRun, err: err}
		return c.reportDeletion(db, o.Filter, result)
	})
}

// reportDeletion reports the deletion of a person's data, and which of the selected messages
// remain.
func (c *call) reportDeletion(db *gorm.DB, f outbox.Filter, t tally) error {
	if t.err != nil {
		return c.report(t)
	}
	left, err := c.plugin.Remaining(db, f)
	switch {
	case err != nil:
		t.err = fmt.Errorf("cannot tell whether messages remain: %w", err)
	case t.dryRun && left.Total() > t.count:
		c.note("%d more would remain because they are unfinished or copies", left.Total()-t.count)
	case t.count+left.Total() == 0:
		c.note("no matching message still has content")
	}
	if err == nil && !t.dryRun {
		t.left = &left
	}
	return c.report(t)
}

// whyRemaining says how many messages remain after a deletion, and what to do about them.
func whyRemaining(left outbox.Remainder) string {
	var reasons []string
	for _, kind := range []struct {
		n   int64
		why string
	}{
		{left.Sending, "being sent: run the command again when they have finished"},
		{left.Pending, `pending: redact them, or cancel them first with "outbox cancel"`},
		{left.Ended, "locked, new, or blocking an ordering key: run it again, or redact them"},
	} {
		if kind.n > 0 {
			reasons = append(reasons, fmt.Sprintf("%d %s", kind.n, kind.why))
		}
	}
	return "messages remain with their content; " + strings.Join(reasons, "; ")
}
